package audit

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/google/go-cmp/cmp"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/clock"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/users/sizelimit"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

type testOffice struct {
	*parttest.Office
	*Log
	t testing.TB
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// prepare returns an office that has not started yet. Its log describes only the commands that have an actor.
func prepare(t testing.TB, o *parttest.Office) *testOffice {
	o.Declare(accounts.Declared, credentials.Declared, sharing.Declared, sizelimit.Declared)
	return &testOffice{o, New(o.Host(), Deps{Describe: func(_ *domain.Machine, e domain.Entry) string {
		if e.Actor == "" {
			return ""
		}
		return "C" + e.Text[1:]
	}}), t}
}

func start(t testing.TB, o *parttest.Office) *testOffice {
	x := prepare(t, o)
	o.Start(x.Part())
	return x
}

// threeOffices starts the candidates hq and praha, and the branch-only office plzen.
func threeOffices(t *testing.T) (hq, praha, plzen *testOffice) {
	first := parttest.NewOffice(t)
	second, third := first.AddOffice("praha", true), first.AddOffice("plzen", false)
	return start(t, first), start(t, second), start(t, third)
}

func settle() {
	time.Sleep(2 * copyRetry)
	synctest.Wait()
}

func (o *testOffice) record(actor, text string) {
	o.t.Helper()
	must(o.t, o.Record(apitypes.WithClient(o.t.Context(), netip.MustParseAddr("203.0.113.7")), actor, text))
}

func (o *testOffice) rename(actor, name string) {
	o.t.Helper()
	_, err := o.Host().Company.ProposeAs(o.t.Context(), actor, &domain.UpdateUser{User: o.User("anna").ID, Name: &name})
	must(o.t, err)
}

func (o *testOffice) find(q apitypes.AuditSearch) apitypes.AuditList {
	o.t.Helper()
	list, err := o.search(o.t.Context(), q)
	must(o.t, err)
	return list
}

// expect compares the results for some words, newest first, as "office|by|from|text|details".
func (o *testOffice) expect(words string, want ...string) {
	o.t.Helper()
	var got []string
	for _, e := range o.find(apitypes.AuditSearch{Words: words}).Entries {
		got = append(got, strings.Join([]string{e.Office, e.By, e.From, e.Text, strings.Join(e.Details, ",")}, "|"))
	}
	if d := cmp.Diff(want, got); d != "" {
		o.t.Errorf("%q at %s:\n%s", words, o.Name, d)
	}
}

func (o *testOffice) floodAlert() (text string) {
	o.reportFloods(time.Now(), func(c alerts.Condition) { text = c.Text })
	return text
}

func TestOnlyAccessesToTheArchiveAreListedAsSuch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hq, _, plzen := threeOffices(t)
		want := []string{`Exported the results of an archive search for "offer"`, "Opened message 7 in the archive of hq",
			`Searched the archive for "offer"`}
		for _, text := range slices.Backward(want) {
			must(t, plzen.RecordConfidential(t.Context(), text))
			time.Sleep(time.Second)
		}

		for i := range 20 {
			hq.record("archive", fmt.Sprintf("Added the rule %d, which moves mail to Archive", i))
		}
		hq.rename("archive", "Searched the archive for x")
		hq.record("archive", "Searched the archive for x is the name of a new rule")
		must(t, hq.RecordConfidential(t.Context(), "Put archive@company.test on legal hold"))
		settle()

		var got []string
		for _, e := range hq.find(apitypes.AuditSearch{ArchiveAccess: true, Limit: 10}).Entries {
			got = append(got, e.Text)
		}
		if d := cmp.Diff(want, got); d != "" {
			t.Error(d)
		}
	})
}

func TestEntrySurvivesAFloodAndTheLossOfItsOffice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := parttest.NewOffice(t)
		second := first.AddOffice("praha", true)
		hq, praha := start(t, first), start(t, second)
		praha.rename("eva", "Anna First")
		praha.record("eva", "Started an export")
		settle()
		if text := praha.floodAlert(); text != "" {
			t.Errorf("alert before the flood: %s", text)
		}
		for i := range 20_000 {
			praha.rename("mallory", fmt.Sprint("Anna ", i))
		}
		settle()
		if text := praha.floodAlert(); !strings.Contains(text, "5 MB today because of mallory") {
			t.Errorf("the alert is %q", text)
		}
		praha.IsCutOff.Store(true)
		praha.Stop()
		hq.expect("eva", "praha|eva|203.0.113.7|Started an export|", "praha|eva||Changed the name of anna@company.test|name: none → Anna First")
		count := 0
		for q := (apitypes.AuditSearch{By: "mallory", Limit: 1000}); count == 0 || q.Page != ""; {
			list := hq.find(q)
			for _, e := range list.Entries {
				if count++; !strings.HasSuffix(e.Details[0], fmt.Sprint("→ Anna ", 20_000-count)) || !slices.Contains(list.Unreachable, "praha") {
					t.Fatalf("entry %d is %+v; unreachable: %q", count, e, list.Unreachable)
				}
			}
			q.Page = list.NextPage
		}
		if count != 20_000 {
			t.Errorf("found %d entries of the flood", count)
		}
	})
}

func TestActorIsFoundAsTheConsoleShowsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hq := start(t, parttest.NewOffice(t))
		_, err := hq.Host().Company.Propose(t.Context(), &domain.SetSettings{Values: map[string]string{domain.OfficeNameKey + "hq": "Plzeň"}})
		must(t, err)
		hq.record("root on hq", "Exported a mailbox")
		if got := hq.find(apitypes.AuditSearch{By: "root on Plzeň", Words: "exported"}).Entries; len(got) != 1 {
			t.Errorf("got %+v", got)
		}
	})
}

func TestSearchFilters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hq, began := start(t, parttest.NewOffice(t)), time.Now()
		for _, actor := range []string{"anna@company.test", "annabel", "root on hq"} {
			hq.record(actor, "Šifra of "+actor)
			time.Sleep(time.Hour)
		}
		for want, q := range map[string]apitypes.AuditSearch{
			"anna@company.test":            {By: "Anna"},
			"root on hq":                   {By: "root"},
			"annabel":                      {Since: began.Add(time.Hour), Until: began.Add(2 * time.Hour)},
			"annabel, anna@company.test":   {Words: "šifra ANNA 203.0.113.7"},
			"root on hq, annabel, further": {Limit: 2},
		} {
			var got []string
			list := hq.find(q)
			for _, e := range list.Entries {
				got = append(got, e.By)
			}
			if list.NextPage != "" {
				got = append(got, "further")
			}
			if strings.Join(got, ", ") != want {
				t.Errorf("%+v: got %q, want %s", q, got, want)
			}
		}
		for _, q := range []apitypes.AuditSearch{{Limit: -1}, {Limit: 1001}, {Since: began, Until: began}} {
			if _, err := hq.search(t.Context(), q); err == nil {
				t.Errorf("%+v is accepted", q)
			}
		}
	})
}

func TestRestoredOfficeLosesAndRepeatsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hq, praha, plzen := threeOffices(t)
		plzen.record("a", "at the branch")
		time.Sleep(time.Second)
		praha.record("b", "first")
		praha.record("b", "before the loss")
		settle()
		praha.Stop()
		praha.Disk = journaltest.NewDisk(t)
		praha = start(t, praha.Office)
		praha.record("c", "after the loss")
		hq.recheck(praha.ID)
		settle()
		want := []string{"praha|c|203.0.113.7|after the loss|", "praha|b|203.0.113.7|before the loss|", "praha|b|203.0.113.7|first|",
			"plzen|a|203.0.113.7|at the branch|"}
		hq.expect("", want...)
		praha.expect("", want...)
		plzen.expect("", want[3])
	})
}

func TestBranchCanOnlyAddItsOwnActions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hq, praha, plzen := threeOffices(t)
		hq.rename("eva", "Anna")
		time.Sleep(time.Second)
		plzen.record("petr", "the truth")
		settle()
		var stored []entry
		must(t, hq.scan(t.Context(), "", func(_ string, e *entry) bool { stored = append(stored, *e); return true }))
		send := func(to *testOffice, entries ...entry) error {
			cursor, err := to.Rows.Get(cursorPrefix + plzen.ID.String())
			must(t, err)
			request, err := cbor.Marshal(batch{After: string(cursor), Position: "x", Entries: entries})
			must(t, err)
			_, err = copyCall.Do(t.Context(), plzen.Host().Offices, to.ID, request)
			return err
		}
		for i := range stored {
			stored[i].Text, stored[i].From, stored[i].Details = "a lie", "192.0.2.1", []string{"a lie"}
		}
		now := time.Now()
		must(t, send(hq, append(stored, entry{Time: now.UnixMilli(), Office: hq.ID, Text: "a lie"},
			entry{Time: now.UnixMilli(), Office: plzen.ID, Index: 99, Text: "a lie"},
			entry{Time: now.AddDate(0, -1, 0).UnixMilli(), Office: plzen.ID, Text: "backdated"},
			entry{Time: now.AddDate(9, 0, 0).UnixMilli(), Office: plzen.ID, Text: "postdated"})...))
		settle()
		for _, o := range []*testOffice{hq, praha} {
			o.expect("lie")
			o.expect("truth", "plzen|petr|203.0.113.7|the truth|")
			o.expect("eva", "hq|eva||Changed the name of anna@company.test|name: none → Anna")
			if all := o.find(apitypes.AuditSearch{}).Entries; len(all) != 4 || !all[0].At.Equal(now) || !all[3].Received.Equal(now) {
				t.Errorf("%s has %+v", o.Name, all)
			}
		}
		must(t, plzen.Rows.Scan(entryPrefix, func(key string, _ []byte) bool {
			if !strings.Contains(key, "-"+plzen.ID.String()+"-") {
				t.Errorf("the branch stores %s", key)
			}
			return true
		}))
		request, _ := cbor.Marshal(batch{})
		if _, err := copyCall.Do(t.Context(), hq.Host().Offices, plzen.ID, request); !errors.Is(err, peer.ErrForbidden) {
			t.Errorf("the branch accepts copies: %v", err)
		}

		hq.addVolume(origin{branch: plzen.ID}, maxBranchBytes)
		praha.IsCutOff.Store(true)
		plzen.record("petr", "over the limit")
		settle()
		if hq.expect("limit"); !strings.Contains(hq.floodAlert(), "plzen") {
			t.Errorf("the alert is %q", hq.floodAlert())
		}
		time.Sleep(24 * time.Hour)
		settle()
		hq.expect("limit", "plzen|petr|203.0.113.7|over the limit|")
	})
}

func TestEntryIsDurableLoggedAndExpiresByTheTrustedClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged bytes.Buffer
		o := parttest.NewOffice(t)
		o.Env.Logger = slog.New(slog.NewTextHandler(&logged, nil))
		hq := prepare(t, o)
		hq.h.Clock = clock.NewGuard(o.Env.Now)
		hq.Open(hq.Part())
		must(t, hq.h.Clock.Load(hq.Rows))
		hq.rename("eva", "Anna")
		must(t, hq.collect(t.Context()))
		hq.record("eva", "old")
		hq.Stop()
		hq.Disk.Crash(t)
		hq.Open(hq.Part())
		if want := "msg=audit by=eva from=203.0.113.7 text=old"; !strings.Contains(logged.String(), want) {
			t.Errorf("the process log is %s", &logged)
		}

		hq.ClockOffset.Store(int64(3 * retention))
		must(t, hq.cleanUp(t.Context()))
		hq.ClockOffset.Store(0)
		time.Sleep(retention)
		hq.record("eva", "new")
		must(t, hq.cleanUp(t.Context()))
		hq.expect("old", "hq|eva|203.0.113.7|old|")

		time.Sleep(time.Hour)
		must(t, hq.cleanUp(t.Context()))
		hq.enqueue(domain.Change{}) // a snapshot, whose journal still has the change
		hq.expect("", "hq|eva|203.0.113.7|new|")
	})
}

func TestLongEntryIsCutBetweenCharacters(t *testing.T) {
	e := entry{Text: "\xff" + strings.Repeat("ř", maxTextBytes), Details: slices.Repeat([]string{strings.Repeat("ř", 1000)}, 100)}
	e.clip()
	if want := "?" + strings.Repeat("ř", maxTextBytes/2-2) + "…"; e.Text != want {
		t.Errorf("the text has %d bytes, want %d", len(e.Text), len(want))
	}
	if all := strings.Join(e.Details, ""); len(all) > maxDetailBytes || !strings.HasSuffix(all, "ř…") {
		t.Errorf("the details have %d bytes and end with %q", len(all), all[len(all)-9:])
	}
}

func TestStoredFormat(t *testing.T) {
	e := entry{Time: 1000, Office: 2, ID: mesh.ID{3}, Index: 4, Actor: "a", From: "f", Text: "t", Details: []string{"d"}, Received: 5}
	value, err := cbor.Marshal(e)
	must(t, err)
	want := "7ffffffffffffc17-fffffffffffffffc-0000000000000002-03000000000000000000000000000000 " +
		"a9011903e802020350030000000000000000000000000000000404056161066166076174088161640905"
	if got := fmt.Sprintf("%s %x", e.key(), value); got != want {
		t.Errorf("got %s", got)
	}
}

func TestWholeAddressFindsOnlyItsEntries(t *testing.T) {
	hq := start(t, parttest.NewOffice(t))
	hq.record("eva", "Exported anna@company.test.")
	hq.record("jan", "Exported joanna@company.test.")
	hq.expect("exported anna@company.test", "hq|eva|203.0.113.7|Exported anna@company.test.|")
}
