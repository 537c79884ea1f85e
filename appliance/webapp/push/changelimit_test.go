package push

import (
	"context"
	"errors"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// proposals counts the changes to one user and applies them.
type proposals struct {
	part.Company
	user  *domain.User
	count int
}

func (p *proposals) ProposeAs(_ context.Context, _ string, body domain.Body) (domain.Result, error) {
	p.count++
	maps.Copy(p.user.Attributes, body.(*domain.UpdateUser).Attributes)
	return domain.Result{}, nil
}

func TestUnchangedSettingsAreNotSaved(t *testing.T) {
	phone := device{Version: version, Endpoint: "https://push.example.net/a", Key: browserKey, Auth: browserAuth}
	key := accounts.PushDevices.Name + phone.id()
	u := &domain.User{Attributes: map[string]string{key: text(t, phone)}}
	again, renewed := phone, phone
	again.Since++
	renewed.PasswordVersion++
	for _, change := range []map[string]string{{choiceKey.Name: text(t, choiceOf(u))}, {key: text(t, again)},
		{accounts.PushDevices.Name + "unknown": ""}} {
		if err := new(Push).change(t.Context(), u, change); err != nil { // it has no office to send a change to
			t.Errorf("%v: %v", change, err)
		}
	}
	for _, change := range []map[string]string{{choiceKey.Name: text(t, choice{Version: version, Mail: fromNobody})}, {key: text(t, renewed)},
		{key: ""}} {
		if isUnchanged(u, change) {
			t.Errorf("%v would be dropped", change)
		}
	}
}

func TestTheRateOfChangesIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := &domain.User{ID: mesh.ID{1}, Attributes: map[string]string{accounts.PushDevices.Name + "lost": "{}"}}
		company := &proposals{user: u}
		p := &Push{h: part.Host{Company: company}}
		change := map[string]string{choiceKey.Name: text(t, choiceOf(u))}
		for _, want := range []int{changeBurst, changeBurst + 1} {
			var err error
			for range 2 * changeBurst {
				err = p.apply(t.Context(), "ida", u, change)
			}
			if !errors.Is(err, errTooManyChanges) || company.count != want {
				t.Errorf("%d changes, want %d; last error: %v", company.count, want, err)
			}
			if err := p.apply(t.Context(), "eva", &domain.User{ID: mesh.ID{2}}, change); err != nil {
				t.Errorf("another user: %v", err)
			}
			company.count--
			time.Sleep(changeInterval)
		}
		p.apply(t.Context(), "ida", u, change) // uses up the allowance
		if err := p.apply(t.Context(), "ida", u, map[string]string{accounts.PushDevices.Name + "lost": ""}); err != nil {
			t.Errorf("removing a device: %v", err)
		}
	})
}
