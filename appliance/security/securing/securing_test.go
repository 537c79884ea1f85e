package securing

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// shop is a feature whose settings are words.
type shop struct {
	words   []string
	failure error // of a removal
}

func (s *shop) list(context.Context, *domain.User) (items []part.AccountItem, err error) {
	for _, word := range s.words {
		remove := func(context.Context) error {
			if s.failure == nil {
				s.words = slices.DeleteFunc(s.words, func(w string) bool { return w == word })
			}
			return s.failure
		}
		items = append(items, part.AccountItem{Kind: "word", Text: phrase.New("%s", word), Data: word, Remove: remove})
	}
	return items, nil
}

func newSecuredUser(t *testing.T, feature *shop) (*Service, *domain.User) {
	o := parttest.NewOffice(t)
	o.Declare(Declared, accounts.Declared)
	o.Open()
	eva := o.AddUser("eva")
	o.Apply(accounts.SecuredAttribute.Command(eva.ID, `{"id":"first","by":"ida"}`))
	return New(o.Host(), Deps{
		Parts:          func() []part.Part { return []part.Part{{Name: "shop", Securing: &part.Securing{List: feature.list}}} },
		PrepareMailbox: func(context.Context, mesh.MailboxID) (bool, error) { return true, nil },
	}), o.User("eva")
}

func TestFailedRemovalIsRepeatedAndNotConfirmed(t *testing.T) {
	feature := &shop{words: []string{"intruder"}, failure: errors.New("disk")}
	s, eva := newSecuredUser(t, feature)
	if _, err := s.removeAll(t.Context()); err == nil || !s.IsPending(eva.Mailbox) {
		t.Fatalf("the order counts as done, with the error %v", err)
	}

	feature.failure = nil
	if _, err := s.removeAll(t.Context()); err != nil || s.IsPending(eva.Mailbox) {
		t.Fatalf("the order is still pending, with the error %v", err)
	}
	if kept, err := s.listKept(eva.Mailbox); err != nil || len(kept) != 1 || len(feature.words) > 0 {
		t.Errorf("kept %+v and left %q: %v", kept, feature.words, err)
	}
}

func TestOlderBackupDoesNotBringSettingsBack(t *testing.T) {
	feature := &shop{words: []string{"intruder"}}
	s, eva := newSecuredUser(t, feature)
	if _, err := s.removeAll(t.Context()); err != nil {
		t.Fatal(err)
	}

	// The live rows stand in for both backups: they have the mark under Eva's mailbox, and none under another.
	for from, want := range map[mesh.MailboxID][]string{{1}: {"new"}, eva.Mailbox: {"new", "from the backup"}} {
		feature.words = []string{"new"}
		err := s.GuardRestore(t.Context(), eva.Mailbox, s.h.Store.Rows(), from, func() error {
			feature.words = append(feature.words, "from the backup")
			return nil
		})
		if err != nil || !slices.Equal(feature.words, want) {
			t.Errorf("got %q, want %q: %v", feature.words, want, err)
		}
	}
}

func TestOnlyTheHomeSpeaksForTheMailbox(t *testing.T) {
	review := apitypes.AccountReview{Home: "plzen", IsHomeMissing: true}
	addOffice(&review, "praha", apitypes.OfficeReview{IsConfirmed: true, IsHome: true, Removed: []apitypes.AccountItem{{ID: "x"}}})
	if !review.IsHomeMissing || len(review.Removed) > 0 {
		t.Errorf("got %+v", review)
	}
	if addOffice(&review, "plzen", apitypes.OfficeReview{IsConfirmed: true}) {
		t.Error("a home that does not have the mailbox yet has confirmed")
	}
}

// failingOffice is a mesh whose other office has none of the operations.
type failingOffice struct{ part.Offices }

func (failingOffice) CallOthers(ctx context.Context, _ time.Duration, call func(context.Context, string, *api.Client) error) []string {
	if call(ctx, "brno", api.NewInProcessClient(api.Handler(nil, nil))) != nil {
		return []string{"brno"}
	}
	return nil
}

// plainAccounts has no directory and no administrators.
type plainAccounts struct{ Accounts }

func (plainAccounts) DirectoryOf(*domain.User) string           { return "" }
func (plainAccounts) LinkedAdmin(mesh.ID) (*domain.Admin, bool) { return nil, false }

func TestOfficeWithoutAReportIsUnconfirmed(t *testing.T) {
	s, _ := newSecuredUser(t, &shop{})
	s.h.Offices = failingOffice{s.h.Offices}
	s.d.Accounts = plainAccounts{}

	unknownHere := &domain.User{Address: "new@" + parttest.Domain} // this office then needs no queue
	review := s.collect(t.Context(), unknownHere, false)
	if !slices.Contains(review.Unconfirmed, "brno") {
		t.Errorf("got %+v", review)
	}
}
