package retention

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

func (o *office) expectDays(trashDays, junkDays int) {
	o.t.Helper()
	u, _ := o.State.User(annaID)
	if gotTrash, gotJunk := o.service.Days(u); gotTrash != trashDays || gotJunk != junkDays {
		o.t.Errorf("the periods are %d and %d days, want %d and %d", gotTrash, gotJunk, trashDays, junkDays)
	}
}

func codeOf(err error) string {
	if e, ok := errors.AsType[*apitypes.Error](err); ok {
		return e.Code
	}
	return fmt.Sprint(err)
}

func TestPrecedence(t *testing.T) {
	inOffice(t, func(o *office) {
		o.set(wholeCompany, "30d", "30d")
		o.expectDays(30, 30)
		o.set(mainDomain, "", "keep")
		o.expectDays(30, 0)
		o.set(onlyAnna, "keep", "7d")
		o.expectDays(0, 7)
		o.set(onlyAnna, "inherit", "inherit")
		o.expectDays(30, 0)
		o.apply(&domain.PutDomain{Domain: domain.Domain{ID: mesh.ID{3}, Name: "shop.test"}})
		o.apply(&domain.UpdateUser{User: annaID, Address: new("anna@Shop.test")})
		o.expectDays(30, 30)
		list, err := o.service.list(o.t.Context())
		want := []apitypes.RetentionRule{{Trash: "30d", Junk: "30d", TrashDays: 30, JunkDays: 30},
			{RetentionScope: mainDomain, Trash: "inherit", Junk: "keep", TrashDays: 30}}
		if err != nil || !slices.Equal(list.Rules, want) {
			t.Errorf("the rules are %+v, %v", list.Rules, err)
		}
	})
}

// slowCompany delays each write after it has read the state.
type slowCompany struct{ part.Company }

func (c slowCompany) Update(ctx context.Context, build func() (domain.Body, error)) (domain.Result, error) {
	return c.Company.Update(ctx, func() (domain.Body, error) {
		defer time.Sleep(time.Second)
		return build()
	})
}

func TestConcurrentChangesAreKept(t *testing.T) {
	inOffice(t, func(o *office) {
		o.set(wholeCompany, "30d", "30d")
		h := o.Host()
		h.Company = slowCompany{h.Company}
		s := New(h, o.service.d)
		for _, c := range []apitypes.RetentionChange{request(wholeCompany, "keep", ""), request(wholeCompany, "", "keep")} {
			go func() {
				if _, err := s.change(o.t.Context(), c); err != nil {
					o.t.Error(err)
				}
			}()
		}
		o.wait(time.Minute)
		o.expectDays(0, 0)
	})
}

func TestInvalidRequests(t *testing.T) {
	inOffice(t, func(o *office) {
		check := func(c apitypes.RetentionChange, want string) {
			if _, err := o.service.change(o.t.Context(), c); codeOf(err) != want {
				t.Errorf("%+v: got %v, want %s", c, err, want)
			}
		}
		for _, period := range []apitypes.RetentionPeriod{"0d", "-1d", "+1d", "030d", "30", "d", "3651d", "1y", "30 d", "-"} {
			check(request(wholeCompany, "30d", period), "retention.period")
		}
		check(request(wholeCompany, "", ""), "retention.empty")
		check(request(apitypes.RetentionScope{User: "eva"}, "1d", ""), "user.unknown")
		check(request(apitypes.RetentionScope{Domain: "shop.test"}, "1d", ""), "domain.unknown")
		check(request(apitypes.RetentionScope{Domain: "company.test", User: anna}, "1d", ""), "retention.scope")
		o.expectDays(0, 0)
	})
}

func TestOfficeAdministratorManagesOnlyOwnUsers(t *testing.T) {
	inOffice(t, func(o *office) {
		own := apitypes.WithActor(o.t.Context(), apitypes.Actor{Role: apitypes.OfficeAdmin, Office: hq})
		other := apitypes.WithActor(o.t.Context(), apitypes.Actor{Role: apitypes.OfficeAdmin, Office: hq + 1})
		for _, scope := range []apitypes.RetentionScope{wholeCompany, mainDomain, onlyAnna} {
			_, changeErr := o.service.change(other, request(scope, "1d", ""))
			_, previewErr := o.service.preview(other, request(scope, "1d", ""))
			if !strings.HasPrefix(codeOf(changeErr), "denied") || codeOf(previewErr) != codeOf(changeErr) {
				t.Errorf("%+v: got %v and %v", scope, changeErr, previewErr)
			}
		}
		_, err := o.service.change(own, request(onlyAnna, "1d", ""))
		o.must(err)
		o.wait(day)
		if list, err := o.service.list(own); err != nil || len(list.Rules) != 2 || len(list.Runs) != 1 {
			t.Errorf("the own office's administrator sees %+v, %v", list, err)
		}
		if list, err := o.service.list(other); err != nil || len(list.Rules) != 1 || len(list.Runs) != 0 {
			t.Errorf("another office's administrator sees %+v, %v", list, err)
		}
	})
}

func TestDomainRulesFitInOneValue(t *testing.T) {
	inOffice(t, func(o *office) {
		o.ClockOffset.Store(int64(50 * 365 * day)) // the starts have ten digits
		scopeOf := func(i int) apitypes.RetentionScope {
			return apitypes.RetentionScope{Domain: fmt.Sprintf("d%d.test", i)}
		}
		for i := range maxDomainRules {
			o.apply(&domain.PutDomain{Domain: domain.Domain{ID: mesh.ID{3, byte(i)}, Name: scopeOf(i).Domain}})
			o.set(scopeOf(i), "3650d", "3650d")
		}
		if _, err := o.service.change(o.t.Context(), request(mainDomain, "1d", "")); codeOf(err) != "retention.domains" {
			t.Errorf("got %v", err)
		}
		o.set(scopeOf(0), "inherit", "inherit")
		o.set(mainDomain, "1d", "")
		o.expectDays(1, 0)
	})
}

func TestConfirmationPredictsTheDeletions(t *testing.T) {
	inOffice(t, func(o *office) {
		expect := func(c apitypes.RetentionChange, want string) {
			t.Helper()
			got, err := o.service.confirm(o.t.Context(), c)
			if err != nil || !strings.Contains(strings.Join(got.Lines, "\n"), want) || (got.Text == "") != (want == "") {
				t.Errorf("%+v: got %+v, %v; want %q", c, got, err, want)
			}
		}
		expect(request(wholeCompany, "30d", ""), "No existing message is affected.")
		o.add("Trash")
		o.add("Trash/Old")
		o.add("Junk")
		o.add("INBOX")
		expect(request(wholeCompany, "30d", "3d"),
			"At the office hq, this affects 3 messages (1 KB) in 1 mailbox. Deletion starts on 5 January 2000.\n")
		o.set(wholeCompany, "30d", "3d")
		o.expectEmptiedAfter("Junk", 3)
		o.add("Junk")
		o.add("Trash")
		expect(request(wholeCompany, "60d", "keep"), "")
		expect(request(onlyAnna, "4d", ""),
			"3 messages (1 KB) in 1 mailbox. Deletion starts on 6 January 2000. The next nightly cleanup will delete 2 messages.")
		o.set(onlyAnna, "keep", "")
		expect(request(wholeCompany, "4d", ""), "No existing message is affected.")
		expect(request(onlyAnna, "inherit", "inherit"), "3 messages (1 KB) in 1 mailbox. Deletion starts on 5 February 2000.\n")
		o.AddOffice("plzen", true).IsCutOff.Store(true)
		expect(request(wholeCompany, "4d", ""), "No response from plzen.")
	})
}

func TestShortenedPeriodUsesTheKnownAges(t *testing.T) {
	inOffice(t, func(o *office) {
		o.add("Trash")
		o.set(wholeCompany, "30d", "")
		o.wait(10 * day)
		o.add("Trash")
		o.set(wholeCompany, "5d", "")
		o.expect("Trash", 2)
		o.wait(day)
		o.expect("Trash", 1)
		p, err := o.service.preview(o.t.Context(), apitypes.RetentionChange{})
		want := apitypes.RetentionEstimate{Office: "hq", Mailboxes: 1, Messages: 1, Bytes: int64(len(message)), FirstDay: "2000-01-17"}
		if err != nil || !slices.Equal(p.Offices, []apitypes.RetentionEstimate{want}) {
			t.Errorf("the preview is %+v, %v", p, err)
		}
		o.expectEmptiedAfter("Trash", 4)
	})
}
