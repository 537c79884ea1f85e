package directory

import (
	"fmt"
	"slices"
	"strings"
)

// HomeRule selects the office that hosts the mailboxes of new users.
type HomeRule struct {
	By    string `json:"by,omitempty"` // "ou", "group", or "" for all users
	Value string `json:"value,omitempty"`
	// Office identifies an office in a form that the caller chooses.
	Office string `json:"office"`
}

// ParseHomeRule parses "plzen", "ou:Production=plzen" or "group:Sales=praha".
func ParseHomeRule(s string) (HomeRule, error) {
	by, rest, named := strings.Cut(s, ":")
	if !named && s != "" && !strings.Contains(s, "=") {
		return HomeRule{Office: s}, nil
	}
	at := strings.LastIndexByte(rest, '=')
	r := HomeRule{By: strings.ToLower(by)}
	if at > 0 {
		r.Value, r.Office = rest[:at], rest[at+1:]
	}
	if r.By != "ou" && r.By != "group" || r.Value == "" || r.Office == "" {
		return HomeRule{}, fmt.Errorf("%q: expected an office name, ou:UNIT=OFFICE or group:NAME=OFFICE", s)
	}
	return r, nil
}

func (r HomeRule) String() string {
	if r.By == "" {
		return r.Office
	}
	return r.By + ":" + r.Value + "=" + r.Office
}

// HomeOf returns the office of the first rule that matches a user, or "". Rules for all users apply last, regardless of
// their position.
func HomeOf(rules []HomeRule, p *Person) string {
	everybody := ""
	for _, r := range rules {
		is := func(s string) bool { return strings.EqualFold(s, r.Value) }
		switch {
		case r.By == "ou" && slices.ContainsFunc(p.Units, is), r.By == "group" && slices.ContainsFunc(p.Groups, is):
			return r.Office
		case r.By == "" && everybody == "":
			everybody = r.Office
		}
	}
	return everybody
}
