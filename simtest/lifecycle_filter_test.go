package simtest

import (
	"archive/zip"
	"bytes"
	"encoding/base64"
	"errors"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

const blockedSender = "offers@news.blocked.example"

func (l *lifecycle) configureFilter() {
	l.must(api.ChangeSenders.Do(Ctx(), l.admin(),
		apitypes.SenderChange{Allow: []string{"partner.example"}, Block: []string{"blocked.example"}}))
	l.must(api.ChangeFilter.Do(Ctx(), l.admin(),
		apitypes.FilterChange{Settings: map[string]string{"attachments": "exe", "inspect-zip": "yes"}}))
}

// checkFilter checks that every office has the sender lists, and that they and the archive rules reject mail.
func (l *lifecycle) checkFilter() {
	for _, o := range l.w.members() {
		lists, err := api.Senders.Call(Ctx(), o.API())
		l.must(err)
		l.compare("the allowed senders at "+o.Name, lists.Allowed, []string{"partner.example"})
		l.compare("the blocked senders at "+o.Name, lists.Blocked, []string{"blocked.example"})
	}
	to := l.address(l.olga)
	if code := l.send("hq", nil, blockedSender, to, text(blockedSender, to, "blocked")); code != 550 {
		l.t.Errorf("a blocked sender gets %d", code)
	}
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	_, err := w.Create("setup.exe")
	l.must(errors.Join(err, w.Close()))
	message := "Content-Transfer-Encoding: base64\r\n\r\n" + base64.StdEncoding.EncodeToString(archive.Bytes()) + "\r\n"
	if code := l.send("hq", nil, "anna@partner.example", to, message); code != 550 {
		l.t.Errorf("a program in a zip file gets %d", code)
	}
}
