package activesync

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/webapp/activesync/devices"
	"posthouse/appliance/webapp/activesync/items"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/appliance/webapp/mailsettings"
	"posthouse/freebusy"
)

// The status codes of Settings (MS-ASCMD section 2.2.3.177.15).
const (
	settingDenied      status = 3
	settingInvalid     status = 5
	settingConflicting status = 6
)

// The values of OofState.
const (
	replyOff       = 0
	replyOn        = 1
	replyScheduled = 2
)

func (r *request) settings() (*wbxml.Node, error) {
	response := r.root(success.element())
	for _, name := range []string{"Oof", "DeviceInformation", "DevicePassword", "UserInformation", "RightsManagementInformation"} {
		n := r.body.Find(name)
		var value *wbxml.Node
		var err error
		switch {
		case n == nil:
			continue
		case name == "DeviceInformation":
			err = r.updateDevice(func(*devices.Device) {})
		case name == "UserInformation":
			value = r.userInformation()
		case name != "Oof" || r.deviceID == probeID:
			err = settingDenied
		case n.Has("Set"):
			err = r.setAutoReply(n.Find("Set"))
		default:
			value, err = r.autoReply()
		}
		outcome, err := statusOf(err)
		if err != nil {
			return nil, err
		}
		response.Add(wbxml.New(name, outcome.element(), value))
	}
	return response, nil
}

func (r *request) userInformation() *wbxml.Node {
	addresses := wbxml.New("EmailAddresses")
	for _, address := range r.d.Settings.Senders(r.who) {
		if r.isOwn(address) { // a device would take a colleague's meetings for the user's
			addresses.Add(wbxml.Text("SMTPAddress", address))
		}
	}
	if r.version < items.V141 {
		return wbxml.New("Get", addresses)
	}
	addresses.Add(wbxml.Text("PrimarySmtpAddress", r.who.Address))
	return wbxml.New("Get", wbxml.New("Accounts", wbxml.New("Account", wbxml.Optional("UserDisplayName", r.who.Name), addresses)))
}

func (r *request) autoReply() (*wbxml.Node, error) {
	reply, err := r.d.Settings.AutoReply(r.who)
	if err != nil {
		return nil, err
	}
	n := wbxml.New("Get")
	today := r.now.Format(time.DateOnly)
	switch {
	case reply.Text == "" || cmp.Or(reply.Until, today) < today:
		n.Add(wbxml.Int("OofState", replyOff))
	case reply.Until == "" && reply.From <= today:
		n.Add(wbxml.Int("OofState", replyOn))
	default:
		first := items.ParseTime(cmp.Or(reply.From, today))
		last := cmp.Or(items.ParseTime(reply.Until), first.AddDate(10, 0, 0))
		n.Add(wbxml.Int("OofState", replyScheduled))
		n.Add(wbxml.Text("StartTime", items.FormatTime(freebusy.At(first, r.now.Location()))))
		n.Add(wbxml.Text("EndTime", items.FormatTime(freebusy.At(last.AddDate(0, 0, 1), r.now.Location()))))
	}
	add := func(audience, text string) {
		n.Add(wbxml.New("OofMessage", wbxml.New(audience), wbxml.Bool("Enabled", true), wbxml.Text("ReplyMessage", text),
			wbxml.Text("BodyType", "Text")))
	}
	add("AppliesToInternal", cmp.Or(reply.InternalText, reply.Text))
	add("AppliesToExternalKnown", reply.Text)
	add("AppliesToExternalUnknown", reply.Text)
	return n, nil
}

// setAutoReply refuses a reply that only some senders may get, because ours goes to all.
func (r *request) setAutoReply(n *wbxml.Node) error {
	state := n.Int("OofState", replyOn)
	if state == replyOff {
		return r.d.Settings.SetAutoReply(r.ctx, r.who, mailsettings.AutoReply{})
	}
	old, err := r.d.Settings.AutoReply(r.who)
	if err != nil {
		return err
	}
	reply := mailsettings.AutoReply{Text: old.Text, InternalText: old.InternalText}
	for _, message := range n.All("OofMessage") {
		text := strings.ToValidUTF8(message.Text("ReplyMessage"), "")
		if strings.EqualFold(message.Text("BodyType"), "HTML") {
			text = compose.PlainText(text, true)
		}
		switch {
		case message.Text("Enabled") == "0":
			return settingConflicting
		case message.Has("AppliesToInternal"):
			reply.InternalText = text
		case message.Has("AppliesToExternalUnknown"):
			reply.Text = text
		}
	}
	if reply.Text == "" {
		return settingConflicting
	}
	if reply.InternalText == reply.Text {
		reply.InternalText = ""
	}
	if state == replyScheduled {
		start := items.ParseTime(n.Text("StartTime"))
		end := items.ParseTime(n.Text("EndTime"))
		if start.IsZero() || !end.After(start) {
			return settingInvalid
		}
		reply.From = start.In(r.now.Location()).Format(time.DateOnly)
		reply.Until = end.Add(-time.Second).In(r.now.Location()).Format(time.DateOnly)
	}
	err = r.d.Settings.SetAutoReply(r.ctx, r.who, reply)
	if refusal, ok := errors.AsType[*apitypes.Error](err); ok && refusal.Kind == apitypes.Usage {
		return settingInvalid
	}
	return err
}
