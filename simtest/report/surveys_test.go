package report

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"posthouse/simtest/record"
)

func TestSurveysAreShown(t *testing.T) {
	r := run()
	r.Trials = []record.Trial{{At: time.Minute, Office: "hq", Service: record.Changes, Works: true},
		{At: 6 * time.Minute, Office: "plzen", Service: record.Changes},
		{At: 6 * time.Minute, Office: "hq", Service: record.OfficeMail, Peer: "plzen"}}
	var b bytes.Buffer
	if err := Write(&b, r); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"00:01:00</td><td>all services work", "00:06:00</td><td>no administrative changes: plzen",
		"no mail between offices: hq → plzen"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("the page lacks %q", want)
		}
	}
}
