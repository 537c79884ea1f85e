package audit

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sizelimit"
	"posthouse/mesh/domain"
)

func TestPasswordSetupLinksAreRedacted(t *testing.T) {
	const link, user = "1 1799433392 1 ac43ffe0", "eva@company.test"
	key := strings.ReplaceAll(accounts.SetupLinkAttribute.Name, ".", " ")
	for values, want := range map[string][]string{
		"none → " + link:     {user + " now has a password setup link"},
		link + "0 → " + link: {user + " now has a new password setup link"},
		link + " → none":     {"Changed the password setup link of " + user},
	} {
		event := apitypes.Event{Text: "Changed " + key + " of user " + user, Details: accounts.Declared.Redact([]string{key + ": " + values})}
		lines, _ := accounts.Declared.Describe(event.Text, event.Details)
		if !slices.Equal(lines, want) || strings.Contains(event.Details[0], "ac43") {
			t.Errorf("%q is described as %q", event.Details, lines)
		}
	}
}

func TestCredentialsAreRedacted(t *testing.T) {
	got := slices.Concat(accounts.Declared, credentials.Declared).Redact(
		[]string{"signin apps: none → ogEB", "signin factors: ogEB → ogEC", "admin factors of karla: ogEB → none",
			"admin factors: ogEB → none", "push device 1f: none → ogEB", "name: Eva → Eve"})
	want := []string{"signin apps: none → set", "signin factors: set → replaced", "admin factors of karla: set → none",
		"admin factors: set → none", "push device 1f: none → set", "name: Eva → Eve"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestEachChangeIsShownOnceInWords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hq, praha, _ := threeOffices(t)
		anna := hq.User("anna").ID
		change := func(actor string, body domain.Body) {
			_, err := hq.Host().Company.ProposeAs(t.Context(), actor, body)
			must(t, err)
		}
		change("limiter", sizelimit.Attribute.Command(anna, "-1"))
		hq.expect("limiter", "hq|limiter||Removed the size limit for external mail from anna@company.test|")
		change("raiser", sizelimit.Attribute.Command(anna, "2097152"))
		hq.expect("raiser", "hq|raiser||The size limit for external mail from anna@company.test is now 2 MB|"+
			"size limit for external mail: unlimited → "+apitypes.FormatSize(2<<20))
		change("mover", accounts.FailoverAttribute.Command(anna, accounts.FailoverValue(praha.ID, 2)))
		hq.expect("mover", "hq|mover||Changed the office assignment of anna@company.test|")

		// A change with an entry of its own is shown only if that entry is missing.
		change("eva", credentials.AppPasswordsAttribute.Command(anna, "ogEB"))
		hq.record("eva", "Created an app password for anna@company.test")
		time.Sleep(time.Minute)
		change("eva", credentials.AppPasswordsAttribute.Command(anna, "ogEC"))
		settle()
		praha.expect("eva", "hq|eva||Changed the app passwords of anna@company.test|",
			"hq|eva|203.0.113.7|Created an app password for anna@company.test|")
	})
}

func TestASearchForFailoverFindsOnlyFailovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hq, praha, _ := threeOffices(t)
		note := accounts.FailoverAttribute.Command(hq.User("anna").ID, accounts.FailoverValue(praha.ID, 2))
		_, err := hq.Host().Company.ProposeAs(t.Context(), "deleter", note)
		must(t, err)
		const failover = "Failed over 3 mailboxes from praha to hq, with replicas that were 2 s old"
		hq.record("eva", failover)

		hq.expect("failover", "hq|eva|203.0.113.7|"+failover+"|")
	})
}

func TestOnlyAnEntryAboutTheSameAccountHidesAChange(t *testing.T) {
	for name, c := range map[string]struct {
		other    entry
		words    string
		isHidden bool
	}{
		"the same account":        {entry{Text: "Created an app password for anna@company.test."}, "", true},
		"another account":         {entry{Text: "Created an app password for joanna@company.test"}, "", false},
		"a backdated entry":       {entry{Text: "Created an app password for anna@company.test", Received: 1}, "", false},
		"an entry that is missed": {entry{Text: "Created an app password for anna@company.test"}, "changed", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			hq := start(t, parttest.NewOffice(t))
			change := entry{Time: time.Now().UnixMilli(), Office: hq.ID, Index: 101, Actor: "eva",
				Text: "Changed signin.apps of user anna@company.test", Details: []string{"signin apps: none → set"}}
			c.other.Time = change.Time
			c.other.Office = hq.ID
			c.other.Actor = change.Actor
			must(t, hq.store(t.Context(), []entry{change, c.other}, nil))
			isChange := func(e apitypes.AuditEntry) bool { return strings.HasPrefix(e.Text, "Changed the app passwords") }
			found := hq.find(apitypes.AuditSearch{By: "eva", Words: c.words}).Entries
			if slices.ContainsFunc(found, isChange) == c.isHidden {
				t.Errorf("%s: found %+v", name, found)
			}
		})
	}
}

func TestEntriesOfOlderVersionsAreShownInWords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hq := start(t, parttest.NewOffice(t))
		now := time.Now().UnixMilli()
		must(t, hq.store(t.Context(), []entry{
			{Time: now, Office: hq.ID, Index: 101, Actor: "old", Text: "Changed leave.chosen and left.mail of user anna@company.test",
				Details: []string{"leave chosen: removed", "left mail: set"}},
			{Time: now + 60_000, Office: hq.ID, Index: 102, Actor: "old", Text: "Changed the phone number of anna@company.test",
				Details: []string{"list phone: 1 → 2", "retired key: a → b"}},
		}, nil))
		hq.expect("old", "hq|old||Changed the phone number of anna@company.test|phone number: 1 → 2,retired key: a → b",
			"hq|old||Changed the offboarding choices of anna@company.test|")
	})
}
