package simtest

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// The owner's home office adds shares while an administrator at the master removes others. praha is branch-only.
func TestConcurrentEditsOfFolderSharesAreAllKept(t *testing.T) {
	for _, home := range []string{"plzen", "praha"} {
		t.Run(home, func(t *testing.T) {
			runWithBranchOffice(t, func(t *testing.T, w *World) {
				const count = 4
				hq, owner := w.Office("hq"), home+"@"+Domain
				share := func(with string) error {
					return api.ShareFolder.Do(Ctx(), w.Office(home).API(),
						apitypes.FolderShare{Owner: owner, Folder: "INBOX", With: with, Access: apitypes.AccessRead})
				}
				var users []string
				for i := range 2 * count {
					users = append(users, fmt.Sprintf("user%d@%s", i, Domain))
					succeeds(t, api.CreateUser.Do(Ctx(), hq.API(), apitypes.UserChange{Address: users[i]}))
				}
				w.Until("all offices know the users", time.Minute, w.Equal)
				var removals []apitypes.ReferenceKey
				for _, user := range users[:count] {
					succeeds(t, share(user))
					w.Until("all offices know the share", time.Minute, w.Equal)
					removals = append(removals, hq.referencesOfKind(user, apitypes.RefFolderShare)[0].ReferenceKey)
				}

				w.Slow(150*time.Millisecond, home).From("hq")
				var wg sync.WaitGroup
				for i := range count {
					wg.Go(func() {
						if err := share(users[count+i]); err != nil {
							t.Error(err)
						}
					})
				}
				for _, key := range removals {
					time.Sleep(350 * time.Millisecond) // so that removals are committed while shares are in transit
					if err := api.RemoveReference.Do(Ctx(), hq.API(), key); err != nil {
						t.Error(err)
					}
				}
				wg.Wait()
				w.Until("the offices agree", time.Minute, w.Equal)
				folders, err := api.SharedFolders.Call(Ctx(), hq.API(), owner)
				if err != nil || len(folders) != 1 || !slices.Equal(slices.Sorted(slices.Values(folders[0].Readers)), users[count:]) {
					t.Errorf("the shares are %+v (%v), want the readers %v", folders, err, users[count:])
				}
			})
		})
	}
}

// A user at a branch-only office adds devices while an administrator at the master removes another.
func TestConcurrentEditsOfPushDevicesAreAllKept(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		const count = 3
		hq, praha, p, user := w.Office("hq"), w.Office("praha"), newPhone(t), "praha@"+Domain
		praha.enableWeb()
		add := func(i int) {
			encode := base64.RawURLEncoding.EncodeToString
			if code, text := praha.browse("praha", "/me/notifications/on", url.Values{"endpoint": {fmt.Sprint("https://push.example.net/s/", i)},
				"key": {encode(p.key.PublicKey().Bytes())}, "auth": {encode(p.auth)}}); code != http.StatusSeeOther {
				t.Error(code, text)
			}
		}
		add(count)
		lost := hq.referencesOfKind(user, apitypes.RefPushDevice)[0]

		w.Slow(150*time.Millisecond, "praha").From("hq")
		var wg sync.WaitGroup
		for i := range count {
			wg.Go(func() { add(i) })
		}
		time.Sleep(100 * time.Millisecond)
		if err := api.RemoveReference.Do(Ctx(), hq.API(), lost.ReferenceKey); err != nil {
			t.Error(err)
		}
		wg.Wait()
		devices := hq.referencesOfKind(user, apitypes.RefPushDevice)
		if len(devices) != count || slices.ContainsFunc(devices, func(r apitypes.Reference) bool { return r.ID == lost.ID }) {
			t.Errorf("the devices are %+v, want %d without %s", devices, count, lost.ID)
		}
	})
}
