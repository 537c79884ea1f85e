package activesync

import (
	"bytes"
	"errors"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/activesync/devices"
	"posthouse/mesh/domain"
)

func FuzzRequestTexts(f *testing.F) {
	f.Add("jAAJBAp2MTQwRGV2aWNlAApTbWFydFBob25l")
	f.Add("To: \"a;\\\"\" <a@b>; g: c@d;\nContent-Type: text/calendar; method=REPLY\n\nBEGIN:VCALENDAR")
	f.Add(`from:"a b" OR c*`)
	f.Fuzz(func(t *testing.T, text string) {
		r := &request{who: portal.User{Address: "eva@company.test"}}
		r.parseBase64Query(text)
		parseQuery(text)
		message := r.completeHeader(text, "id@company.test", true)
		if object := schedulingPart(message); object != nil {
			hasOwnContent(object, message)
		}
		if !bytes.Contains(message, []byte("Message-ID: <id@company.test>\r\n\r\n")) {
			t.Errorf("no ID in %q", message)
		}
	})
}

func TestActiveSyncNeedsUpdatedOffices(t *testing.T) {
	office := parttest.NewOffice(t)
	office.Apply(&domain.ReportVersion{Node: office.ID, Version: "1.3", Level: signin.ActiveSyncLevel - 1})
	err := devices.PutSettings(office.Host().Company.State(), new(true), nil, map[string]string{})
	if e, ok := errors.AsType[*apitypes.Error](err); !ok || e.Code != "security.older" {
		t.Errorf("got %v", err)
	}
}
