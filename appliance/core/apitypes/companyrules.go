package apitypes

// Values of CompanyRule.Direction.
const (
	RuleIncoming = "incoming"
	RuleOutgoing = "outgoing"
	RuleInternal = "internal"
)

// Values of CompanyRule.Action.
const (
	RuleReject     = "reject"
	RuleQuarantine = "quarantine"
	RuleSpam       = "spam"
	RuleNotSpam    = "not-spam"
	RuleCopy       = "copy"
)

// CompanyRule is a mail rule for the whole company. Rules have no order: all that match apply, and the strictest action wins.
type CompanyRule struct {
	// ID is assigned when the rule is added.
	ID string `json:"id,omitempty"`
	// Version identifies the rule's content. A change that has an outdated version is refused.
	Version string `json:"version,omitempty"`
	// Name is unique among the rules, and appears in the message trace.
	Name string `json:"name"`
	// Disabled is true if the rule has no effect.
	Disabled bool `json:"disabled,omitempty"`
	// Direction is "incoming", "outgoing" or "internal". It is omitted for all mail.
	Direction string `json:"direction,omitempty"`
	// Any is true if one matching condition is enough. Otherwise all must match.
	Any bool `json:"any,omitempty"`
	// Conditions are tested for each recipient. The rule matches if they hold for at least one.
	Conditions []RuleCondition `json:"conditions,omitempty"`
	// Action is "reject", "quarantine", "spam", "not-spam" or "copy".
	Action string `json:"action"`
	// Reply is the ASCII text that the sender of a rejected message receives.
	Reply string `json:"reply,omitempty"`
	// CopyTo is the recipient that the action "copy" adds. Only a company administrator may manage such a rule.
	CopyTo string `json:"copy_to,omitempty"`
}

// RuleCondition is a test on a message.
type RuleCondition struct {
	// Kind is "from", "to", "from-group", "to-group", "subject", "body", "header", "attachment", "files" or "larger".
	Kind string `json:"kind"`
	// Not negates the condition.
	Not bool `json:"not,omitempty"`
	// Text is the text to find, a group's address, a header field as "Name: text", or file extensions separated by commas.
	Text string `json:"text,omitempty"`
	// SizeBytes is the size for "larger".
	SizeBytes int64 `json:"size_bytes,omitempty"`
}

// CompanyRuleRef names a company rule.
type CompanyRuleRef struct {
	// Name is the rule's name or ID.
	Name string `json:"name"`
}

// CompanyRuleTest is a message on which the company's rules are tried. Nothing is sent.
type CompanyRuleTest struct {
	// Text is the whole message, with its header.
	Text []byte `json:"text"`
	// From is the sender. The default is the address in the From field.
	From string `json:"from,omitempty"`
	// To lists the recipients. The default is the addresses in the To and Cc fields.
	To []string `json:"to,omitempty"`
	// IsExternal treats the message as coming from the Internet, even if the sender has one of the company's addresses.
	IsExternal bool `json:"external,omitempty"`
}

// CompanyRuleVerdict is the result of a CompanyRuleTest.
type CompanyRuleVerdict struct {
	// Matches lists the rules that match, including disabled ones.
	Matches []CompanyRule `json:"matches"`
}
