package foldershares

import (
	"net/http"
	"slices"
	"sync"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh"
)

// An administrator revokes one share while the home office adds another. Neither change may be lost.
func TestFolderShareKeepsAConcurrentChange(t *testing.T) {
	for _, isCandidate := range []bool{true, false} {
		hq := parttest.NewOffice(t)
		home := hq.AddOffice("home", isCandidate)
		owner := home.AddUser("boris")
		master := New(hq.Host(), Deps{})
		hq.Serve(master.Part())
		store := func(readers ...mesh.ID) string {
			text, err := sharing.FormatFolders([]sharing.Folder{{UIDValidity: 7, Name: "Offers", Readers: readers}})
			if err != nil {
				t.Fatal(err)
			}
			hq.Apply(setFolders(owner, text))
			return text
		}
		revoked, kept, added := mesh.ID{11}, mesh.ID{12}, mesh.ID{13}
		store(revoked, kept)
		revoke := sync.OnceFunc(func() { store(kept) })

		p := New(home.Host(), Deps{})
		p.h.Offices = interruptedOffices{p.h.Offices, revoke}
		err := p.editFolders(t.Context(), owner, func(all []sharing.Folder) ([]sharing.Folder, error) {
			if isCandidate {
				revoke()
			}
			return all, setAccess(&all[0], added, apitypes.FolderShare{Access: apitypes.AccessRead})
		})
		if got := sharing.FoldersOf(hq.User("boris"))[0].Readers; err != nil || !slices.Equal(got, []mesh.ID{kept, added}) {
			t.Errorf("candidate %v: the readers are %v, error %v", isCandidate, got, err)
		}
	}
}

// A candidate stores a revocation, but its response is lost. The request to the next candidate must succeed, because
// a second edit would report that the folder is not shared, and the revocation would be missing from the audit log.
func TestRepeatedFolderChangeIsNoConflict(t *testing.T) {
	hq := parttest.NewOffice(t)
	home := hq.AddOffice("home", false)
	owner := home.AddUser("boris")
	master := New(hq.Host(), Deps{})
	hq.Serve(master.Part())
	store := func(readers ...mesh.ID) {
		text, err := sharing.FormatFolders([]sharing.Folder{{UIDValidity: 7, Name: "Offers", Readers: readers}})
		if err != nil {
			t.Fatal(err)
		}
		hq.Apply(setFolders(owner, text))
	}
	revoked, kept := mesh.ID{11}, mesh.ID{12}
	store(revoked, kept)

	p := New(home.Host(), Deps{})
	p.h.Offices = interruptedOffices{p.h.Offices, func() { store(kept) }}
	err := p.editFolders(t.Context(), owner, func(all []sharing.Folder) ([]sharing.Folder, error) {
		return all, setAccess(&all[0], revoked, apitypes.FolderShare{Access: apitypes.AccessNone})
	})
	if got := sharing.FoldersOf(hq.User("boris"))[0].Readers; err != nil || !slices.Equal(got, []mesh.ID{kept}) {
		t.Errorf("the readers are %v, error %v", got, err)
	}
}

// interruptedOffices calls a function before each request to another office.
type interruptedOffices struct {
	part.Offices
	before func()
}

func (o interruptedOffices) Transport(to mesh.NodeID, user string) http.RoundTripper {
	o.before()
	return o.Offices.Transport(to, user)
}
