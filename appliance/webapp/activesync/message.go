package activesync

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/mailflow/content"
	"posthouse/appliance/webapp/activesync/items"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/appliance/webapp/outbox"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
)

const (
	activeFlag   = "2"
	utf8CodePage = 65001
	// The values of MIMESupport (MS-ASCMD section 2.2.3.110.3).
	mimeIfSecured = 1
	mimeAlways    = 2
)

var quotedText = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

func formatAddresses(list []mime.Address) string { return strings.Join(formatEach(list), ", ") }

func formatEach(list []mime.Address) (all []string) {
	for _, a := range list {
		switch {
		case a.Host == "" && a.Name == "": // the start or end of a group
		case a.Host == "":
			all = append(all, `"`+quotedText.Replace(oneLine(a.Name))+`"`)
		case a.Name == "":
			all = append(all, a.Mailbox+"@"+a.Host)
		default:
			all = append(all, `"`+quotedText.Replace(oneLine(a.Name))+`" <`+a.Mailbox+"@"+a.Host+">")
		}
	}
	return all
}

// limitAddresses is formatAddresses for To and From, whose length is limited. It leaves out whole addresses, which DisplayTo and
// the MIME form still have.
func limitAddresses(list []mime.Address) string {
	all := formatEach(list)
	length := 0
	for i, address := range all {
		length += utf8.RuneCountInString(address)
		if length > items.MaxFieldChars {
			return strings.Join(all[:i], ", ")
		}
		length += len(", ")
	}
	return strings.Join(all, ", ")
}

// senderOf returns the bare address in Sender, or "" if that is the author's (MS-ASEMAIL section 2.2.2.70).
func senderOf(e *mime.Envelope) string {
	isSame := func(a, b mime.Address) bool {
		return strings.EqualFold(a.Mailbox, b.Mailbox) && strings.EqualFold(a.Host, b.Host)
	}
	if len(e.Sender) == 0 || slices.EqualFunc(e.Sender, e.From, isSame) {
		return ""
	}
	return e.Sender[0].Email()
}

func displayNames(list []mime.Address) string {
	var all []string
	for _, a := range list {
		if a.Host != "" || a.Name != "" {
			all = append(all, strings.ReplaceAll(a.Label(), ";", ",")) // a semicolon separates names (MS-ASEMAIL section 2.2.2.29)
		}
	}
	return strings.Join(all, "; ")
}

// importances is indexed by the protocol's numbers.
var importances = []access.Importance{access.LowImportance, access.NormalImportance, access.HighImportance}

func importanceOf(m *access.Message) int { return slices.Index(importances, m.Importance()) }

// renderFlags adds the fields that can change.
func (r *request) renderFlags(n *wbxml.Node, m *access.Message) *wbxml.Node {
	const replied, forwarded = 1, 3
	flag := wbxml.New("Flag")
	if m.HasFlag(mailstore.Flagged) {
		flag.Add(wbxml.Text("Status", activeFlag), wbxml.Text("FlagType", "Follow up"))
	}
	n.Add(wbxml.Bool("Read", m.HasFlag(mailstore.Seen)), flag, r.renderCategories(m))
	if m.HasFlag(mailstore.Answered) {
		n.Add(wbxml.Int("Email2:LastVerbExecuted", replied))
	} else if m.HasFlag(outbox.ForwardedFlag) {
		n.Add(wbxml.Int("Email2:LastVerbExecuted", forwarded))
	}
	return n
}

// renderHeader starts the item for a message.
func renderHeader(m *access.Message) *wbxml.Node {
	e := &m.Envelope
	replyTo := strings.Join(formatEach(e.ReplyTo), "; ") // unlike To and Cc (MS-ASEMAIL section 2.2.2.66)
	n := wbxml.New("Email:", wbxml.Optional("To", limitAddresses(e.To)), wbxml.Optional("Cc", formatAddresses(e.Cc)))
	n.Add(wbxml.Optional("From", limitAddresses(e.From)), wbxml.Text("Subject", e.Subject))
	n.Add(wbxml.Optional("ReplyTo", replyTo), wbxml.Text("DateReceived", items.FormatTime(m.Received)))
	return n.Add(wbxml.Optional("DisplayTo", displayNames(e.To)), wbxml.Int("Importance", importanceOf(m)))
}

// renderMessage returns the item for a message (MS-ASEMAIL).
func (r *request) renderMessage(id string, m *access.Message, o options) *wbxml.Node {
	e := &m.Envelope
	n := renderHeader(m)
	r.renderFlags(n, m)
	if err := r.renderContent(n, id, m, o); err != nil {
		r.h.Log.Warn("cannot read a message for a phone", "user", r.who.Address, "item", id, "err", err)
		text := r.h.Notify.Language(r.who.Mailbox).Translate("The text of this message cannot be read. Try the webmail.")
		n.Add(items.ChooseBody(nil).Render(text, len(text)))
	}
	r.renderClass(n, m)
	n.Add(wbxml.Optional("Email2:Sender", senderOf(e)))
	n.Add(renderConversation(m)...)
	if r.version >= items.V160 {
		n.Add(wbxml.Bool("Email2:IsDraft", isDraftID(id) || m.HasFlag(mailstore.Draft)))
		n.Add(wbxml.Optional("Email2:Bcc", formatAddresses(e.Bcc)))
	}
	return n
}

// renderClass adds the fields that say what kind of message it is.
func (r *request) renderClass(n *wbxml.Node, m *access.Message) {
	contentClass := "urn:content-classes:message"
	if invitation, method := r.invitationIn(m); invitation != nil {
		suffix := map[string]string{"REQUEST": ".Request", "CANCEL": ".Canceled"}[method]
		n.Add(wbxml.Text("MessageClass", meetingClass+suffix), invitation.RenderRequest())
		contentClass = "urn:content-classes:calendarmessage"
	} else {
		n.Add(wbxml.Text("MessageClass", r.classOf(m)))
	}
	n.Add(wbxml.Int("InternetCPID", utf8CodePage), wbxml.Text("ContentClass", contentClass))
}

// renderContent adds the attachments and the body.
func (r *request) renderContent(n *wbxml.Node, id string, m *access.Message, o options) error {
	c, err := content.Load(r.ctx, r.mail, m)
	if err != nil {
		return err
	}
	defer c.Close()
	attachments := wbxml.New("AirSyncBase:Attachments")
	for _, p := range filesOf(c) {
		reference, err := fileReference(id, m, p)
		if err != nil {
			return err
		}
		attachments.Add(renderAttachment(p, reference))
	}
	native := items.PlainBody
	if slices.ContainsFunc(c.Texts, (*content.Part).IsHTML) {
		native = items.HTMLBody
	}
	types := []int{native, items.HTMLBody, items.PlainBody, items.MIMEBody}
	if o.MIMESupport == mimeAlways || o.MIMESupport == mimeIfSecured && (c.Signed || c.Encrypted) {
		types = slices.Insert(types, 0, items.MIMEBody)
	}

	var body, bodyPart *wbxml.Node
	if o.BodyPart == nil || len(o.Bodies) > 0 { // MS-ASCON section 3.2.5.7
		body, err = r.renderBody(m, c, o, types...)
	}
	if err == nil && o.BodyPart != nil {
		bodyPart, err = r.renderBodyPart(m, c, *o.BodyPart)
	}
	if err != nil {
		return err
	}
	n.Add(attachments.UnlessEmpty(), body, bodyPart, wbxml.Int("AirSyncBase:NativeBodyType", native))
	return nil
}

// renderBody returns the body in the first of the types that the device accepts at that size (MS-ASAIRS section 2.2.2.3.2).
func (r *request) renderBody(m *access.Message, c *content.Content, o options, types ...int) (body *wbxml.Node, err error) {
	preference := items.ChooseBody(o.Bodies, types...)
	if preference.Type == items.MIMEBody {
		preference.MaxBytes = min(preference.MaxBytes, cmp.Or(o.MIMETruncation, math.MaxInt32))
		body, err = r.renderMIME(c.Original(), int(m.Size), preference)
	} else {
		body, err = renderText(c, preference)
	}
	if err != nil {
		return nil, err
	}

	isWithheld := preference.IsAllOrNone && body.Text("Truncated") == "1"
	if isWithheld && len(o.Bodies) > 1 {
		o.Bodies = slices.DeleteFunc(slices.Clone(o.Bodies), func(p items.BodyPreference) bool { return p.Type == preference.Type })
		return r.renderBody(m, c, o, types...)
	}

	hasPlainText := preference.Type == items.PlainBody && body.Has("Data") // MS-ASAIRS section 2.2.2.35.1
	if preference.PreviewChars > 0 && !hasPlainText {
		body.Add(wbxml.Optional("Preview", r.previewOf(m, preference.PreviewChars)))
	}
	return body, nil
}

// renderBodyPart returns the text for a device's view of a conversation. It keeps quotations, between which there may be new text.
func (r *request) renderBodyPart(m *access.Message, c *content.Content, preference items.BodyPreference) (*wbxml.Node, error) {
	body, err := r.renderBody(m, c, options{Bodies: []items.BodyPreference{preference}}, items.HTMLBody)
	return wbxml.New("AirSyncBase:BodyPart", success.element()).Add(body.Elements()...), err
}

// filesOf returns the inline images and the attachments.
func filesOf(c *content.Content) []*content.Part {
	others := slices.DeleteFunc(slices.Clone(c.Attachments), func(p *content.Part) bool { return slices.Contains(c.Images, p) })
	return slices.Concat(c.Images, others)
}

// fileReference names an attachment. In a draft, whose parts are renumbered with each edit, the name derives from the content.
func fileReference(id string, m *access.Message, p *content.Part) (string, error) {
	if !isDraftID(id) {
		return m.Ref().String() + ":" + p.ID, nil
	}
	data, err := p.Open()
	if err != nil {
		return "", err
	}
	defer data.Close()
	sum, err := digestFrom(data)
	return id + ":" + sum, err
}

func renderAttachment(p *content.Part, reference string) *wbxml.Node {
	const ordinaryFile, attachedMessage = 1, 5
	name := p.Name
	method := ordinaryFile
	if p.IsMessage() {
		name = strings.TrimSuffix(name, ".eml") + ".eml"
		method = attachedMessage
	}
	n := wbxml.New("Attachment", wbxml.Text("DisplayName", name), wbxml.Text("FileReference", reference), wbxml.Int("Method", method),
		wbxml.Int("EstimatedDataSize", p.Size))
	if p.IsInline {
		n.Add(wbxml.Text("ContentId", p.ContentID), wbxml.Bool("IsInline", true))
	}
	return n
}

func readPart(p *content.Part, maxBytes int64) (string, error) {
	reader, err := p.Open()
	if err != nil {
		return "", err
	}
	defer reader.Close()
	var data strings.Builder
	_, err = io.Copy(&data, io.LimitReader(reader, maxBytes))
	return data.String(), err
}

func renderText(c *content.Content, preference items.BodyPreference) (*wbxml.Node, error) {
	var texts []string
	for _, p := range c.Texts {
		text, _, err := p.ReadText(content.NoLimit)
		if err != nil {
			return nil, err
		}
		text = strings.ReplaceAll(text, "\r\n", "\n")
		switch wantsHTML := preference.Type == items.HTMLBody; {
		case wantsHTML && !p.IsHTML():
			text = compose.RichText(text)
		case !wantsHTML && p.IsHTML():
			text = compose.PlainText(text, true)
		}
		texts = append(texts, text)
	}
	text := strings.ReplaceAll(strings.Join(texts, "\n"), "\n", "\r\n")
	return preference.Render(text, len(text)), nil
}

// previewOf returns the start of a message's text, or "" if it cannot be read.
func (r *request) previewOf(m *access.Message, maxChars int) string {
	text, isHTML, err := content.FirstText(r.ctx, r.mail, m, 64<<10)
	if err != nil {
		return ""
	}
	if isHTML {
		text = compose.PlainText(text, false)
	}
	return fmt.Sprintf("%.*s", maxChars, oneLine(text))
}
