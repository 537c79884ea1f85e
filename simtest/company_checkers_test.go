package simtest

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// The checkers of guarantees 13 to 16 are given a company that does not match their records. simtest/mutate disables the product's
// code instead.
func TestCompanyCheckersCanFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := Plan{Offices: officeNames[:2], Events: []Event{{Do: EvBook}},
			Company: Company{Sites: map[string]Site{"hq": {Rooms: 2}, "plzen": {Users: 2}}, Archive: true,
				Groups: []Group{{Name: "staff", Members: map[string]int{"plzen": 2}}}}}
		w := NewWorld(t, p.Offices...)
		defer w.Close()
		w.configure(p)
		w.Found()
		w.populate()
		w.turnOnCopies()
		x, hq, plzen := &player{w: w, r: &Result{Plan: p}}, w.Office("hq"), w.Office("plzen")
		expect := func(want string, check func()) {
			t.Helper()
			w.violations = nil
			if check(); want == "" && len(w.violations) > 0 || !strings.Contains(strings.Join(w.violations, "\n"), want) {
				t.Errorf("violations %q, want %q", w.violations, want)
			}
		}

		for n := range 2 {
			if _, err := w.book(plzen, Room("hq", n+1), n); err != nil {
				t.Fatal(err)
			}
		}
		expect("", w.checkBookings)
		w.ledger.bookings[1].room = w.ledger.bookings[0].room
		expect("invariant 13: hq.room1@company.test has accepted both meeting1 and meeting2", w.checkBookings)
		w.ledger.bookings[1].uid = "unsent"
		expect("invariant 13: hq.room1@company.test has not responded to unsent", w.checkBookings)

		expect("invariant 14: hq shows plzen's user as free", func() { x.checkFreeBusy(hq, plzen) })
		w.makeAppointments()
		expect("", func() { x.checkFreeBusy(hq, plzen) })

		w.resetTraffic()
		w.Send(1).By("hq").Sized(500_000).To("staff")
		w.Until("the mail has arrived", time.Minute, func() bool { time.Sleep(time.Second); return w.drained() })
		expect("", func() { x.checkTraffic(0, 0); w.checkArchive(); w.ledger.Check() })
		w.ledger.attempts[0].size = 0
		expect("invariant 16: the lines carried", func() { x.checkTraffic(0, 0) })
		w.groups["staff@"+Domain] = append(w.groups["staff@"+Domain], userAddress("plzen", 3))
		expect("invariant 1: accepted messages were lost (1 in total): c3-0 to plzen.3@", w.ledger.Check)

		if err := api.ChangeArchive.Do(Ctx(), hq.API(), apitypes.ArchiveChange{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		w.Send(1).From("hq").To("hq")
		expect("invariant 15: the archive lacks accepted messages (1 in total)", w.checkArchive)
	})
}

func TestRandomPlansHaveCompanies(t *testing.T) {
	var hasBranch, hasArchive, hasBackups bool
	for seed := range uint64(40) {
		if p := RandomPlan(firstCompanySeed-1-seed, 0, 5*time.Minute); len(p.Sites) > 0 {
			t.Errorf("seed %d has a company", p.Seed)
		}
		p := RandomPlan(firstCompanySeed+seed, 0, 5*time.Minute)
		if p.String() != RandomPlan(p.Seed, 0, 5*time.Minute).String() {
			t.Errorf("seed %d gave two plans", p.Seed)
		}
		if slices.Contains(p.Kinds, withCompany) != p.usesCalendars() || p.Sites["hq"].IsBranchOnly {
			t.Errorf("seed %d: %v, %+v", p.Seed, p.Kinds, p.Company)
		}
		for name, site := range p.Sites {
			if hasBranch = hasBranch || site.IsBranchOnly; site.IsBranchOnly && slices.Contains(p.Gateways, name) {
				t.Errorf("seed %d: the gateway %s is branch-only", p.Seed, name)
			}
		}
		hasArchive, hasBackups = hasArchive || p.Archive, hasBackups || p.Backups != ""
	}
	if !hasBranch || !hasArchive || !hasBackups {
		t.Errorf("branch-only %v, archive %v, backups %v", hasBranch, hasArchive, hasBackups)
	}
}
