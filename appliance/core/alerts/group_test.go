package alerts

import (
	"fmt"
	"slices"
	"testing"
)

func TestGroupByOffice(t *testing.T) {
	offices := []string{"hq", "brno", "cheb", "wien"}
	branchName := func(office, next string) Condition {
		host := office + ".company.test"
		return Noticef(BranchNameWaiting, host, "Users at %s wait.", office).WithNext(next, host)
	}
	reported := func(office string, c Condition) Condition {
		c.Office = office
		return c.WithText("%s: %v", office, c.TextPhrase()).WithNext("At %s: %v", office, c.NextPhrase())
	}
	down := func(office, since string) Condition {
		return Warningf(OfficeUnreachable, office, "%s is down since %s.", office, since)
	}
	filling := func(days int) Condition {
		return Warningf(DiskFilling, "", "Full in %d days.", days).WithNext("Add a disk.")
	}
	closed := func(protocol string) Condition {
		return Warningf(ListenerPortUnavailable, protocol, "No %s.", protocol)
	}
	event := Warningf(StoreDamaged, "", "Damaged.")

	for name, c := range map[string]struct {
		alerts []Condition
		want   []string
	}{
		"about several offices": {
			[]Condition{branchName("wien", "Publish %s."), branchName("cheb", "Publish %s."), branchName("brno", "Publish %s.")},
			[]string{"Users at wien wait. The same applies to 2 other offices: brno, cheb."},
		},
		"another next step": {
			[]Condition{branchName("wien", "Publish %s."), branchName("cheb", "Get a certificate for %s.")},
			[]string{"Users at wien wait.", "Users at cheb wait."},
		},
		"reported by several offices": {
			[]Condition{filling(9), reported("brno", filling(2)), reported("cheb", filling(9))},
			[]string{"Full in 9 days. The same applies to 1 other office: cheb.", "brno: Full in 2 days."},
		},
		"outages": {
			[]Condition{down("brno", "14:02"), down("cheb", "14:03")},
			[]string{"brno is down since 14:02. The same applies to 1 other office: cheb."},
		},
		"other subjects":      {[]Condition{reported("brno", closed("IMAP")), reported("cheb", closed("POP"))}, nil},
		"twice at one office": {[]Condition{filling(9), filling(9)}, nil},
		"events":              {[]Condition{reported("brno", event), reported("cheb", event)}, nil},
	} {
		want := c.want
		if want == nil { // none are combined
			want = []string{c.alerts[0].Text, c.alerts[1].Text}
		}

		var got []string
		count := 0
		for _, g := range GroupByOffice(c.alerts, "hq", offices) {
			got = append(got, g.Combined().Text)
			count += g.OfficeCount()
		}
		if !slices.Equal(got, want) || count != len(c.alerts) {
			t.Errorf("%s: %d alerts in %q, want %q", name, count, got, want)
		}
	}
}

func TestClearUnlessEndsOnlyTheAlertsOfWhatIsGone(t *testing.T) {
	r := New(nil)
	r.Set(Warningf(MasterRejected, "brno", "Claims."))
	r.Set(Warningf(MasterRejected, "cheb", "Claims."))
	r.Set(Warningf(TwinMail, "cheb", "Has mail."))
	r.ClearUnless(MasterRejected, func(office string) bool { return office == "brno" })

	var got []string
	for _, c := range r.Conditions() {
		got = append(got, fmt.Sprint(c.Name, " ", c.Subject))
	}
	slices.Sort(got)
	if want := []string{"mesh.promoted brno", "node.twin-mail cheb"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
