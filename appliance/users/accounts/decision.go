package accounts

import (
	"context"
	"encoding/json"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// decisionAttribute holds a MailDecision as JSON: the forwarding and automatic reply set by offboarding or its undoing.
var decisionAttribute = setting.Attribute{Name: "left.mail", Merge: setting.Carry,
	Label: setting.Label{Name: "offboarding choices", IsSecondary: true}}

// MailDecision is the forwarding and automatic reply that an administrator last set by offboarding
// a user or undoing an offboarding. The settings themselves are stored at the user's home office.
// This copy lets that office apply them again after it was restored from an older backup.
type MailDecision struct {
	// Version is the version of the stored format, which is always 1.
	Version int `json:"version"`
	// Stamp is a unique ID that distinguishes this decision from earlier ones.
	Stamp string `json:"stamp"`
	// ForwardTo is the address to which the user's mail is forwarded, or "" for none.
	ForwardTo string `json:"forward_to,omitempty"`
	// KeepCopy is true if forwarded mail is also kept in the user's mailbox.
	KeepCopy bool `json:"keep_copy,omitempty"`
	// AutoReply is the text of the automatic reply. It is nil if the text is too long to store in a
	// user attribute.
	AutoReply *string `json:"reply,omitempty"`
	// Until is the last day of the automatic reply, as YYYY-MM-DD.
	Until string `json:"until,omitempty"`
	// HasLimitedReply is true if only some senders get an automatic reply. AutoReply is then "", because
	// an older office would send it to everyone.
	HasLimitedReply bool `json:"limited_reply,omitempty"`
	// HasReturned is true if the offboarding was undone and these are the user's own settings.
	HasReturned bool `json:"returned,omitempty"`
}

func storedDecision(u *domain.User) (d MailDecision, ok bool) {
	text := decisionAttribute.Of(u)
	return d, text != "" && json.Unmarshal([]byte(text), &d) == nil && d.Version == 1
}

// DecisionFor returns u's MailDecision: the forwarding and automatic reply that an administrator set
// when offboarding u or undoing the offboarding. It returns false if none is in force.
func DecisionFor(u *domain.User) (MailDecision, bool) {
	d, ok := storedDecision(u)
	if !ok {
		return d, false
	}
	_, isPending := PendingHandover(u)
	return d, d.HasReturned != gone(u) && !isPending
}

func (acc *Accounts) newDecision(r apitypes.MailRules, hasReturned bool) string {
	d := decisionOf(r)
	d.Stamp = identity.NewID().String()
	d.HasReturned = hasReturned
	return d.encode()
}

func decisionOf(r apitypes.MailRules) MailDecision {
	d := MailDecision{Version: 1, ForwardTo: r.ForwardTo, KeepCopy: r.KeepCopy, AutoReply: &r.AutoReply, Until: r.Until}
	if r.AutoReplyAudience != "" {
		d.HasLimitedReply = true
		d.AutoReply = new("")
		d.Until = ""
	}
	return d
}

func (d MailDecision) encode() string {
	b, _ := json.Marshal(d) // strings and booleans always encode
	if len(b) > maxFormer {
		d.AutoReply = nil
		b, _ = json.Marshal(d)
	}
	return string(b)
}

// RecordMailSettings records an offboarded user's new forwarding and automatic reply, given in r, as
// the user's MailDecision. Call it after an administrator has changed those settings. It does
// nothing for other users, or at an office that cannot become the master.
func (acc *Accounts) RecordMailSettings(ctx context.Context, r apitypes.MailRules) error {
	u, ok := acc.state.Login(r.Address)
	if !ok || !gone(u) || acc.h.Company.CheckCanAdminister() != nil {
		return nil
	}
	if _, isPending := PendingHandover(u); isPending { // the office that hands the mail over records it
		return nil
	}
	d, ok := DecisionFor(u)
	changed := decisionOf(r)
	changed.Stamp = d.Stamp
	if ok && changed.encode() == d.encode() {
		return nil
	}
	_, err := acc.h.Company.Propose(ctx, decisionAttribute.Command(u.ID, acc.newDecision(r, false)))
	return err
}
