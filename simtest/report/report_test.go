package report

import (
	"bytes"
	"regexp"
	"strings"
	"testing"
	"time"

	"posthouse/simtest/record"
)

// run is a small record: two offices, one cut, one power cut.
func run() *record.Record {
	r := &record.Record{Title: "A <test>", About: "of the page", Seed: 7, Offices: []string{"hq", "plzen"}, FaultsEnd: 50 * time.Minute,
		Length: time.Hour,
		States: []record.State{{Office: "hq", Power: record.On}, {Office: "plzen", Power: record.On},
			{At: 20 * time.Minute, Office: "hq", Power: record.Dead}, {At: 30 * time.Minute, Office: "hq", Power: record.On}},
		Cuts:     []record.Cut{{A: "hq", B: "plzen", At: 5 * time.Minute, Until: 10 * time.Minute}},
		Moments:  []record.Moment{{At: time.Minute, Text: "something <b>happens</b>"}},
		Mail:     record.Mail{Sent: 1003, Taken: 1000, Refused: 3, Arrived: 1000},
		Verdicts: []record.Verdict{{Number: 1, Text: "all arrives", Checked: 1000}, {Number: 2, Text: "nobody looked"}},
	}
	for at := time.Duration(0); at < r.Length; at += time.Minute {
		master := []string{"hq", "hq"}
		if at >= 20*time.Minute && at < 40*time.Minute {
			master = []string{"", "plzen"}
		}
		r.Samples = append(r.Samples, record.Sample{At: at, Queue: []int{int(at / time.Minute), -1}, Oldest: []int64{0, 0}, Master: master,
			Term: []uint64{2, 3}})
		r.Deliveries = append(r.Deliveries,
			record.Delivery{From: "hq", To: "plzen", At: at, Took: 3 * time.Millisecond << (at / (3 * time.Minute))})
	}
	r.Retries = []record.Retry{{At: 6 * time.Minute, Office: "hq", To: "plzen"}, {At: 7 * time.Minute, Office: "hq", To: "plzen"},
		{At: time.Hour, Office: "plzen", To: "gateway"}}
	r.Periods = []record.Period{{Office: "plzen", At: time.Minute, Until: 4 * time.Minute}}
	return r
}

func TestALostReplyIsNamed(t *testing.T) {
	r := run()
	r.Mail.Repeated = 2
	var b bytes.Buffer
	if err := Write(&b, r); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(b.String(), "2 messages reached an external server twice because a reply was lost") ||
		strings.Contains(b.String(), "each was delivered exactly once") {
		t.Error("the page does not name the repeated messages")
	}
}

func TestAFailoverIsShown(t *testing.T) {
	r := run()
	r.Periods = append(r.Periods, record.Period{Office: "hq", Host: "plzen", At: 22 * time.Minute, Until: 50 * time.Minute})
	r.Mail.Excused, r.Mail.Destroyed = 5, 2
	var b bytes.Buffer
	if err := Write(&b, r); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"hq: users at plzen, 00:22:00 to 00:50:00", "plzen: maintenance, 00:01:00 to 00:04:00",
		"users work at another office", "Another 5 may have existed only at an office when it was lost; the mailboxes lack 2 of them."} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("the page lacks %q", want)
		}
	}
}

func TestPageIsSelfContained(t *testing.T) {
	var b bytes.Buffer
	if err := Write(&b, run()); err != nil {
		t.Fatal(err)
	}
	page := b.String()
	for _, banned := range []string{"<script", "http://", "https://", "url(", "@import", "<link", "A <test>", "<b>happens"} {
		if strings.Contains(page, banned) {
			t.Errorf("the page has %s", banned)
		}
	}
	for _, want := range []string{"prefers-color-scheme: dark", "hq is the master, term 2", "plzen is the master, term 3",
		"hq is disconnected from plzen, 00:05:00 to 00:10:00",
		"hq: without power, 00:20:00 to 00:30:00", "plzen: 1 failed attempt, 00:06:00 to 00:06:30; 2 in total",
		`class="s not touched">not checked<`,
		"no guarantee was violated", "A &lt;test&gt;"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
	if bad := regexp.MustCompile(`NaN|Inf|="-[0-9]`).FindString(page); bad != "" {
		t.Errorf("a drawing has %s", bad)
	}
}

func TestAnEmptyRunHasAPage(t *testing.T) {
	var b bytes.Buffer
	if err := Write(&b, &record.Record{Title: "nothing", Offices: []string{"hq"}}); err != nil {
		t.Fatal(err)
	}
	if bad := regexp.MustCompile(`NaN|Inf`).FindString(b.String()); bad != "" {
		t.Errorf("a drawing has %s", bad)
	}
}

func TestSentence(t *testing.T) {
	r := run()
	if got := Sentence(r); !strings.HasPrefix(got,
		"The offices accepted 1,000 messages, and each was delivered exactly once. Half were delivered within") ||
		!strings.HasSuffix(got, "3 were not accepted, so their senders knew to try again.") {
		t.Errorf("%s", got)
	}
	r.Mail.Excused = 40
	if got := Sentence(r); !strings.Contains(got, "accepted 960 messages") ||
		!strings.Contains(got, "Another 40 were addressed to users of an office") {
		t.Errorf("%s", got)
	}

	r.Mail.Left = 10
	if got := Sentence(r); !strings.Contains(got, "accepted 950 messages") || !strings.Contains(got, "Another 10 returned to Drafts") {
		t.Errorf("%s", got)
	}

	r.Verdicts[0].Broken = 1
	if got := Sentence(r); strings.Contains(got, "exactly once") {
		t.Errorf("a run with a duplicate: %s", got)
	}

	r.Mail.Lost = 2
	if got := Sentence(r); !strings.HasPrefix(got,
		"The run failed: guarantee 1 (all arrives) was violated. Of 1,000 messages that the offices accepted, 2 were lost.") {
		t.Errorf("%s", got)
	}
}
