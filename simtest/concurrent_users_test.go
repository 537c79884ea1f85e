package simtest

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// TestConcurrentEditsOfAccountsAreAllKept changes each list from three offices at the same time, over slow lines.
func TestConcurrentEditsOfAccountsAreAllKept(t *testing.T) {
	story(t, three, func(t *testing.T, w *World) {
		const count, team, sender = 6, "team@" + Domain, "hq@" + Domain
		hq := w.Office("hq").API()
		addresses := func(prefix string) (all []string) {
			for i := range count {
				all = append(all, fmt.Sprintf("%s%d@%s", prefix, i, Domain))
			}
			return all
		}
		users, renamed, aliases := addresses("user"), addresses("renamed"), addresses("alias")
		concurrently := func(edit func(c *api.Client, i int) error) {
			w.Until("all offices are up to date", time.Minute, w.Equal)
			var writers sync.WaitGroup
			for i := range count {
				writers.Go(func() {
					if err := edit(w.Office(three[i%3]).API(), i); err != nil {
						t.Errorf("edit %d: %v", i, err)
					}
				})
			}
			writers.Wait()
			w.Until("all offices have the changes", time.Minute, w.Equal)
		}
		expect := func(list string, got, want []string) {
			t.Helper()
			if got = slices.Sorted(slices.Values(got)); !slices.Equal(got, want) {
				t.Errorf("the %s are %v, want %v", list, got, want)
			}
		}
		user := func(address string) apitypes.User {
			u, err := api.ChangeUser.Call(Ctx(), hq, apitypes.UserChange{Address: address})
			succeeds(t, err)
			return u
		}
		for _, address := range append(slices.Clone(users), "eva@"+Domain) {
			succeeds(t, api.CreateUser.Do(Ctx(), hq, apitypes.UserChange{Address: address}))
		}
		succeeds(t, api.PutGroup.Do(Ctx(), hq, apitypes.GroupChange{Group: apitypes.Group{Address: team, Members: []string{sender}}}),
			api.ChangeUser.Do(Ctx(), hq, apitypes.UserChange{Address: sender, SendAs: &users}))
		w.Slow(150*time.Millisecond, "plzen", "praha").From("hq")

		concurrently(func(c *api.Client, i int) error {
			return api.PutGroup.Do(Ctx(), c,
				apitypes.GroupChange{BaseMembers: []string{sender}, Group: apitypes.Group{Address: team, Members: []string{users[i]}}})
		})
		groups, err := api.Groups.Call(Ctx(), hq)
		succeeds(t, err)
		expect("members", groups[slices.IndexFunc(groups, func(g apitypes.Group) bool { return g.Address == team })].Members, users)

		concurrently(func(c *api.Client, i int) error {
			return api.ChangeUser.Do(Ctx(), c, apitypes.UserChange{Address: "eva@" + Domain, AddSendAs: &[]string{users[i], users[0]}})
		})
		expect("added send-as addresses", user("eva@"+Domain).SendAs, users)

		concurrently(func(c *api.Client, i int) error {
			return api.ChangeUser.Do(Ctx(), c, apitypes.UserChange{Address: users[i], NewAddress: &renamed[i]})
		})
		expect("send-as addresses after the renames", user(sender).SendAs, renamed)

		concurrently(func(c *api.Client, i int) error {
			return api.ChangeUser.Do(Ctx(), c, apitypes.UserChange{Address: "eva@" + Domain, NewAddress: &aliases[i]})
		})
		eva := user("eva@" + Domain)
		expect("addresses of a renamed user", append(eva.Aliases, eva.Address), append(slices.Clone(aliases), "eva@"+Domain))

		concurrently(func(c *api.Client, i int) error { return api.DeleteAlias.Do(Ctx(), c, eva.Aliases[i]) })
		expect("remaining aliases", user(eva.Address).Aliases, nil)
	})
}
