package appliance

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
)

func TestDescribeDiscardedChange(t *testing.T) {
	for what, want := range map[string]string{"Changed list.phone of user anna@x": "Changed the phone number of anna@x",
		"Changed push.key in the settings": "Changed the key for notifications",
		"Deleted user anna@x":              "Deleted user anna@x"} {
		lines, _ := Declared.Describe(what, nil)
		if got := (apitypes.DiscardedChange{Description: what, Lines: lines}).Describe(); !slices.Equal(got, []string{want}) {
			t.Errorf("%s: %q", what, got)
		}
	}
}

func TestChangesAreDescribedInPlainLanguage(t *testing.T) {
	for _, c := range []struct {
		text           string
		details        []string
		lines, remains []string
	}{
		{"Changed certificates acme in the settings", []string{"certificates acme: none → letsencrypt"},
			[]string{"Certificates are now issued by Let's Encrypt"}, nil},
		{"Changed filter check and filter when-down in the settings", []string{"filter check: none → yes", "filter when-down: none → pass"},
			[]string{"Turned on spam and virus filtering",
				"Incoming mail is now accepted unchecked while the filter is not responding"}, nil},
		{"Changed filter check and filter when-down in the settings", nil, // an office that was unreachable does not know the values
			[]string{"Changed the filter and action for filter outages"}, nil},
		{"Changed recall in the settings", []string{"recall: none → off"}, []string{"Turned off message recall"}, nil},
		{"Changed recall in the settings", []string{"recall: off → none"}, []string{"Turned on message recall"}, nil},
		{"Changed firststeps offices in the settings", []string{"firststeps offices: none → hq praha"}, nil, nil},
		{"Changed outbound of praha in the settings", []string{`outbound of praha: direct → "none"`},
			[]string{"Users at praha can no longer send external mail"}, []string{"route for external mail (praha): direct → none"}},
		{"Changed outbound of praha in the settings", []string{"outbound of praha: direct → none"},
			[]string{"External mail from praha is now sent through the master"}, []string{"route for external mail (praha): direct → master"}},
		{"Changed domain catch-all of company.com in the settings", []string{"domain catch-all of company.com: none → anna@company.com"},
			[]string{"Mail for unknown addresses at company.com is now delivered to anna@company.com"}, nil},
		{"Changed backup place and backup to in the settings",
			[]string{"backup place: none → 8c1f0a6be2d94c57", "backup to: none → 8c1f0a6be2d94c57"},
			[]string{"Changed the backup destination"}, []string{"backup destination: none → …"}},
		{"Changed dkim ph1 and the secret dkim ph1 in the settings", []string{"dkim ph1: set", "secret dkim ph1: replaced"},
			[]string{"Changed the DKIM keys"}, []string{"DKIM keys (ph1): set", "DKIM keys (ph1): replaced"}},
		{"Changed admin role in the settings", []string{"admin role: none → auditor"}, nil, nil}, // for the administrator who is created next
		{"Changed admin role of karel in the settings", []string{"admin role of karel: domain → auditor"},
			[]string{"karel is now an auditor"}, []string{"role (karel): domain administrator → auditor"}},
		{"Changed list.phone, list.title and quota of user anna@x",
			[]string{"quota: none → 5.0 GB", "list phone: none → 123", "list title: Clerk → Boss"},
			[]string{"The mailbox quota for anna@x is now 5.0 GB", "Changed the phone number and job title of anna@x"},
			[]string{"phone number: none → 123", "job title: Clerk → Boss"}},
		{"Changed log-in (now off) and left of user anna@x", []string{"log-in: on → off", "left: set"},
			[]string{"anna@x can no longer sign in", "anna@x has left the company"}, nil},
		{"Changed leave.chosen and leave.on of user anna@x", []string{"leave chosen: set", "leave on: none → 2027-01-31"},
			[]string{"anna@x leaves the company on 31 January 2027"}, nil},
		{"Changed log-in (now off), leave.on and left of user anna@x", []string{"log-in: on → off", "leave on: 2027-01-31 → none", "left: set"},
			[]string{"anna@x can no longer sign in", "anna@x has left the company"},
			[]string{"last working day: 2027-01-31 → none"}}, // the scheduled date was reached
		{"Changed log-in (now on) of user anna@x", nil, []string{"anna@x can sign in again"}, nil},
		{"Changed the name of plzen", []string{"office name plzen: none → Plzeň"}, []string{"Changed the name of plzen"},
			[]string{"office name (plzen): none → Plzeň"}},
		{"Changed group all@x, 3 members", []string{"members added: anna@x"}, []string{"Changed group all@x, 3 members"},
			[]string{"members added: anna@x"}},
		{"Changed something of a newer version in the settings", []string{"new thing: a → b"}, []string{"Changed the setting “new thing”"},
			[]string{"new thing: a → b"}},
		{"Changed census of praha, census on and pop3 in the settings",
			[]string{"census of praha: set", "census on: none → on", "pop3: none → on"},
			[]string{"Changed the setting “census of praha”", "Changed the setting “census on”", "Turned on POP3"},
			[]string{"census of praha: set", "census on: none → on"}},
		{"Changed census key and the secret census key in the settings", nil, []string{"Changed the setting “census key”"}, nil},
		{"Changed the replica placement", []string{"replica of plzen: 8c1f0a6be2d94c57 → 8c1f0a6be2d94c57 chosen"},
			[]string{"Changed the replica placement"}, nil},
		{"Changed archive days in the settings", []string{"archive days: 30 → 3660"},
			[]string{"The archive retention period is now 10 years"}, []string{"archive retention period: 30 days → 10 years"}},
		{"Changed badge of user anna@x", []string{"badge: a → b"}, []string{"Changed the badge of anna@x"}, []string{"badge: a → b"}},
	} {
		lines, isSecondary := Declared.Describe(c.text, c.details)
		remains := Declared.DescribeDetails(domain.NewMachine(), strings.Join(lines, "\n"), c.details)
		if isSecondary {
			lines, remains = nil, nil
		}
		if d := cmp.Diff(c.lines, lines) + cmp.Diff(c.remains, remains); d != "" {
			t.Errorf("%s\n%s", c.text, d)
		}
	}
}
