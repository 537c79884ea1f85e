package apitypes

import "time"

// Offboarding specifies what happens to the mail of a user who leaves the company. Sign-in is
// always disabled, and the mailbox is kept.
type Offboarding struct {
	// Address is the user's email address.
	Address string `json:"address"`
	// LastDay is the user's last working day, as YYYY-MM-DD. Nothing changes until the end of that
	// day, when the user is offboarded automatically. If it is omitted, the user is offboarded
	// immediately.
	LastDay string `json:"on,omitempty"`
	// AutoReply is the text of the automatic reply, which each sender receives at most once a week.
	// If it is omitted, a default text tells senders whom to contact instead. An empty string sends
	// no reply.
	AutoReply *string `json:"answer,omitempty"`
	// ForwardTo is the address that new mail is forwarded to. If it is omitted, mail is not
	// forwarded.
	ForwardTo string `json:"mail_to,omitempty"`
	// ForwardOnly forwards new mail without keeping a copy in the mailbox.
	ForwardOnly bool `json:"instead,omitempty"`
	// Members lists the users and groups that get access to the mailbox, including all existing
	// mail.
	Members []string `json:"members,omitempty"`
	// BaseMembers is Members as you last read it. If it is set, concurrent additions and removals are preserved.
	BaseMembers []string `json:"seen_members,omitzero"`
	// WipePhones wipes the account from the user's ActiveSync devices. The order stays until the user is reinstated.
	WipePhones bool `json:"wipe_phones,omitempty"`
	// DeleteOn is the date on which the account is deleted, as YYYY-MM-DD. If it is omitted, the
	// account is kept.
	DeleteOn string `json:"delete_on,omitempty"`
}

// OffboardingResult describes a completed or scheduled offboarding.
type OffboardingResult struct {
	// Address is the user's email address.
	Address string `json:"address"`
	// Name is the user's full name.
	Name string `json:"name,omitempty"`
	// Since is when the user left the company.
	Since time.Time `json:"since,omitzero"`
	// LastDay is the user's last working day, as YYYY-MM-DD. It is set only while the offboarding
	// is scheduled and has not happened yet.
	LastDay string `json:"on,omitempty"`
	// AutoReply is the automatic reply that senders receive. It is omitted if there is none.
	AutoReply string `json:"answer,omitempty"`
	// ForwardTo is the address that new mail is forwarded to.
	ForwardTo string `json:"mail_to,omitempty"`
	// ForwardOnly is true if forwarded mail is not also stored in the mailbox.
	ForwardOnly bool `json:"instead,omitempty"`
	// Members lists the addresses of the users and groups that have access to the mailbox.
	Members []string `json:"members,omitempty"`
	// Groups lists the addresses of the groups that the user is removed from. The memberships are
	// restored if the user returns.
	Groups []string `json:"groups,omitempty"`
	// Rules summarizes the user's own rules, which are paused until the user returns.
	Rules RuleSummary `json:"rules,omitzero"`
	// WipePhones is true if the account is wiped from the user's ActiveSync devices.
	WipePhones bool `json:"wipe_phones,omitempty"`
	// DeleteOn is the date on which the account will be deleted, as YYYY-MM-DD.
	DeleteOn string `json:"delete_on,omitempty"`
	// Warning describes in English what could not be done. It is omitted if everything succeeded.
	Warning string `json:"missing,omitempty"`
}

// Describe returns sentences that summarize the offboarding.
func (l *OffboardingResult) Describe() (lines []string) {
	switch {
	case l.ForwardTo == "" && len(l.Members) == 0:
		lines = append(lines, "New mail is delivered to the mailbox, but no one has access to that mailbox.")
	case l.ForwardTo == "":
		lines = append(lines, "New mail is delivered to the mailbox.")
	case l.ForwardOnly:
		lines = append(lines, "New mail is forwarded to "+l.ForwardTo+" without keeping a copy.")
	default:
		lines = append(lines, "New mail is forwarded to "+l.ForwardTo+", and a copy is kept in the mailbox.")
	}
	lines = append(lines, l.Rules.DescribePause()...)
	if len(l.Members) > 0 {
		lines = append(lines, "The mailbox, including all existing mail, is shared with "+FormatList(l.Members)+".")
	}
	if len(l.Groups) > 0 {
		lines = append(lines, "The user is removed from these groups: "+FormatList(l.Groups)+".")
	}
	if l.AutoReply == "" {
		lines = append(lines, "Senders receive no automatic reply.")
	} else {
		lines = append(lines, "Senders receive this automatic reply: “"+l.AutoReply+"”")
	}
	if l.WipePhones {
		lines = append(lines, "The account is wiped from the user's phones.", WipeCaveat)
	}
	if l.DeleteOn != "" {
		lines = append(lines, "The account and its mailbox will be deleted on "+FormatDate(l.DeleteOn)+
			". They can be restored for 30 days after that.")
	}
	return lines
}

// FormatDate formats a date such as "2027-01-31" as "31 January 2027". It returns any other text
// unchanged.
func FormatDate(day string) string {
	t, err := time.Parse(time.DateOnly, day)
	if err != nil {
		return day
	}
	return t.Format("2 January 2006")
}
