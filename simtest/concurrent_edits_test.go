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

// editedList is a list that the domain state stores as a whole, so that every change reads, edits and writes all of it.
// Its entries are the addresses of users.
type editedList struct {
	name        string
	create      func(c *api.Client, entries []string) error
	add, remove func(c *api.Client, entry string) error
	entries     func(c *api.Client) ([]string, error)
}

var editedLists = []editedList{{
	name: "members of a shared mailbox",
	create: func(c *api.Client, entries []string) error {
		_, err := api.CreateSharedMailbox.Call(Ctx(), c, apitypes.SharedMailboxChange{Address: "hr@" + Domain, Add: entries})
		return err
	},
	add: func(c *api.Client, entry string) error {
		_, err := api.ChangeSharedMailbox.Call(Ctx(), c, apitypes.SharedMailboxChange{Address: "hr@" + Domain, Add: []string{entry}})
		return err
	},
	remove: func(c *api.Client, entry string) error {
		_, err := api.ChangeSharedMailbox.Call(Ctx(), c, apitypes.SharedMailboxChange{Address: "hr@" + Domain, Remove: []string{entry}})
		return err
	},
	entries: func(c *api.Client) ([]string, error) {
		all, err := api.SharedMailboxes.Call(Ctx(), c)
		if len(all) == 0 {
			return nil, err
		}
		return all[0].Members, err
	},
}}

// TestConcurrentEditsOfAListAreAllKept makes 10 removals and 10 additions at the same time, from three offices with slow lines.
func TestConcurrentEditsOfAListAreAllKept(t *testing.T) {
	for _, list := range editedLists {
		t.Run(list.name, func(t *testing.T) {
			runMesh(t, three, func(t *testing.T, w *World) {
				hq := w.Office("hq").API()
				var users []string
				for i := range 21 {
					users = append(users, fmt.Sprintf("user%02d@%s", i, Domain))
					_, err := api.CreateUser.Call(Ctx(), hq, apitypes.UserChange{Address: users[i]})
					succeeds(t, err)
				}
				succeeds(t, list.create(hq, users[:11]))
				w.Until("all offices have the list", time.Minute, w.Equal)

				w.Slow(150*time.Millisecond, "plzen", "praha").From("hq")
				var writers sync.WaitGroup
				for i := range 10 {
					office := w.Office(three[i%3]).API()
					edit := func(change func(*api.Client, string) error, entry string) {
						if err := change(office, entry); err != nil {
							t.Errorf("%s: %v", entry, err)
						}
					}
					writers.Go(func() { edit(list.remove, users[i]) })
					writers.Go(func() { edit(list.add, users[11+i]) })
				}
				writers.Wait()
				w.Until("all offices have the changes", time.Minute, w.Equal)

				got, err := list.entries(hq)
				succeeds(t, err)
				if slices.Sort(got); !slices.Equal(got, users[10:]) {
					t.Errorf("the list is %v, want %v", got, users[10:])
				}
			})
		})
	}
}

func TestFullSettingsLeaveRoomForEmergencies(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		hq := w.Office("hq").API()
		succeeds(t, api.ChangeReplicas.Do(Ctx(), hq, apitypes.ReplicasChange{On: true}),
			api.PlaceReplicas.Do(Ctx(), hq, apitypes.ReplicaPlacement{Office: "praha", At: "hq"}),
			api.PlaceReplicas.Do(Ctx(), hq, apitypes.ReplicaPlacement{Office: "plzen", At: "hq"}))
		w.Until("hq has both replicas", 2*time.Minute, func() bool {
			here, err := api.OfficeReplicas.Call(Ctx(), hq)
			return err == nil && len(here.Stored) == 2 && here.Stored[0].IsComplete && here.Stored[1].IsComplete
		})
		w.Office("hq").fillSettings(t)

		succeeds(t, api.RotateDKIMKeys.Do(Ctx(), hq, api.None{}))
		w.Kill("praha")
		w.Until("praha has failed over", 3*time.Minute, func() bool {
			return api.FailOver.Do(Ctx(), hq, apitypes.FailoverRequest{Office: "praha"}) == nil
		})
		succeeds(t, api.ReportStolen.Do(Ctx(), hq, "praha"), api.DrainNode.Do(Ctx(), hq, "plzen"))
	})
}
