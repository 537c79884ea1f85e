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
	"posthouse/freebusy"
	"posthouse/mailstore/rules"
)

// The status codes of Settings (MS-ASCMD section 2.2.3.177.15).
const (
	settingMalformed status = 2
	settingDenied    status = 3
	settingInvalid   status = 5
)

// The values of OofState (MS-ASCMD section 2.2.3.124).
const (
	replyOff       = 0
	replyOn        = 1
	replyScheduled = 2
)

// replyAudiences are the audiences of an OofMessage (MS-ASCMD section 2.2.3.123).
var replyAudiences = []struct {
	element string
	group   rules.Audience
}{
	{"AppliesToInternal", rules.Colleagues},
	{"AppliesToExternalKnown", rules.Contacts},
	{"AppliesToExternalUnknown", rules.Others},
}

// settings implements the Settings command (MS-ASCMD section 2.2.1.18).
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
	case reply.HasEnded(today):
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

	for _, a := range replyAudiences {
		text := reply.Text
		if a.group == rules.Colleagues {
			text = cmp.Or(reply.InternalText, text)
		}
		n.Add(wbxml.New("OofMessage",
			wbxml.New(a.element),
			wbxml.Bool("Enabled", reply.Audience.Has(a.group)),
			wbxml.Text("ReplyMessage", text),
			wbxml.Text("BodyType", "Text")))
	}
	return n, nil
}

func (r *request) setAutoReply(set *wbxml.Node) error {
	was, err := r.d.Settings.AutoReply(r.who)
	if err != nil {
		return err
	}

	reply, err := applyOof(was, set, r.now)
	if err != nil {
		return err
	}

	err = r.d.Settings.SetAutoReply(r.ctx, r.who, reply)
	if refusal, ok := errors.AsType[*apitypes.Error](err); ok && refusal.Kind == apitypes.Usage {
		return settingInvalid
	}
	return err
}

// applyOof returns the reply after a Set request, all of whose elements are optional (MS-ASCMD section 2.2.3.122).
func applyOof(was rules.AutoReply, set *wbxml.Node, now time.Time) (rules.AutoReply, error) {
	if was.HasEnded(now.Format(time.DateOnly)) {
		was = was.TurnedOff()
	}

	reply := was
	if set.Has("OofState") {
		reply = was.TurnedOff()
		state := set.Int("OofState", -1)
		if state < replyOff || state > replyScheduled {
			return was, settingInvalid
		}
		reply.IsOff = state == replyOff

		if state == replyScheduled {
			var err error
			if reply.From, reply.Until, err = readReplyDays(was, set, now.Location()); err != nil {
				return was, err
			}
		}
	}

	if !set.Has("OofMessage") {
		return reply, nil
	}

	// An audience that the request leaves out continues to get what it gets now, which is nothing while the reply is off.
	if was.IsOff {
		reply.Audience = rules.Nobody
	}
	reply = applyOofMessages(reply, set)

	// A phone may disable every audience to turn the reply off.
	if reply.Audience == rules.Nobody {
		reply.Audience = was.Audience
		return reply.TurnedOff(), nil
	}
	return reply, nil
}

// readReplyDays returns the first and last day of a scheduled reply. A request has both times or neither (MS-ASCMD section 2.2.3.176.2).
func readReplyDays(was rules.AutoReply, set *wbxml.Node, zone *time.Location) (from, until string, err error) {
	if set.Has("StartTime") != set.Has("EndTime") {
		return "", "", settingMalformed
	}
	if !set.Has("StartTime") {
		return was.From, was.Until, nil
	}

	start := items.ParseTime(set.Text("StartTime"))
	end := items.ParseTime(set.Text("EndTime"))
	if start.IsZero() || !end.After(start) {
		return "", "", settingInvalid
	}
	return start.In(zone).Format(time.DateOnly), end.Add(-time.Second).In(zone).Format(time.DateOnly), nil
}

// applyOofMessages returns the reply with the audiences and texts of a Set request.
func applyOofMessages(reply rules.AutoReply, set *wbxml.Node) rules.AutoReply {
	messages := map[rules.Audience]*wbxml.Node{}
	for _, message := range set.All("OofMessage") {
		for _, a := range replyAudiences {
			if message.Has(a.element) {
				messages[a.group] = message
				reply.Audience = reply.Audience.With(a.group, message.Text("Enabled") != "0")
			}
		}
	}

	// Contacts are not left without a reply that strangers get, unless the request says so.
	if messages[rules.Contacts] == nil && messages[rules.Others].Text("Enabled") == "1" {
		reply.Audience = reply.Audience.With(rules.Contacts, true)
	}

	// An empty text erases the stored one only for an audience that gets the reply.
	textFor := func(group rules.Audience, stored string) string {
		message := messages[group]
		if !reply.IsOff && reply.Audience.Has(group) && message.Has("ReplyMessage") {
			return readReplyText(message)
		}
		return cmp.Or(readReplyText(message), stored)
	}
	reply.InternalText = textFor(rules.Colleagues, cmp.Or(reply.InternalText, reply.Text))

	// Outsiders share one text. Strangers must not get one that was written for contacts.
	external := textFor(rules.Others, reply.Text)
	if external == "" {
		reply.Audience = reply.Audience.With(rules.Others, false)
	}
	if !reply.Audience.Has(rules.Others) {
		external = textFor(rules.Contacts, external)
	}
	if external == "" {
		reply.Audience = reply.Audience.With(rules.Contacts, false)
	}

	// A phone with one text field may repeat the internal text for the disabled audiences.
	if reply.Audience.HasOutsiders() || external != reply.InternalText {
		reply.Text = external
	}
	if reply.InternalText == reply.Text {
		reply.InternalText = ""
	}
	return reply
}

func readReplyText(message *wbxml.Node) string {
	text := strings.ToValidUTF8(message.Text("ReplyMessage"), "")
	if strings.EqualFold(message.Text("BodyType"), "HTML") {
		text = compose.PlainText(text, true)
	}
	return strings.TrimSpace(text)
}
