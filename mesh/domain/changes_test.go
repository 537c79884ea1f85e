package domain

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"posthouse/mesh"
)

// mirror is a reader that knows the users only from UserChanges.
type mirror struct {
	seen  Revision
	users map[mesh.ID]*User
}

func (r *mirror) follow(m *Machine) UserChanges {
	c := m.UserChanges(r.seen, 0)
	if r.seen = c.Revision; c.IsAll {
		r.users = map[mesh.ID]*User{}
	}
	for _, u := range c.Users {
		r.users[u.ID] = u
	}
	for _, u := range c.Deleted {
		delete(r.users, u.ID)
	}
	return c
}

func (r *mirror) sorted() []*User { return slices.SortedFunc(maps.Values(r.users), compareUsers) }

// scanUsers is the reference for Selected.
func scanUsers(m *Machine, match func(*User) bool) []*User {
	users := slices.DeleteFunc(values(m.s.users), func(u *User) bool { return u.Deleted != 0 || !match(u) })
	slices.SortFunc(users, compareUsers)
	return users
}

func anyUser(*User) bool { return true }

func restoreInPlace(t testing.TB, m *Machine) {
	var b bytes.Buffer
	if _, err := m.Snapshot().WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	if err := m.Restore(&b); err != nil {
		t.Fatal(err)
	}
}

func TestIncrementalReadersAgreeWithAFullScan(t *testing.T) {
	isMoved := func(u *User) bool { return u.HomeVersion > 1 }
	moved := Select(isMoved)
	rapid.Check(t, func(rt *rapid.T) {
		r, reader := company(t, 3), new(mirror)
		for range 60 {
			switch user := id(1000 + rapid.IntRange(0, 2).Draw(rt, "user")); rapid.IntRange(0, 12).Draw(rt, "event") {
			case 0:
				restoreInPlace(t, r.m)
			case 1:
				r.now += DeletedLife
			case 2, 3:
				r.do(&DeleteUser{user})
			case 4:
				r.do(&RestoreUser{user})
			case 5:
				r.do(&SetHome{User: user, Home: founder})
			default:
				r.do(anyBody(rt))
			}
			if rapid.Bool().Draw(rt, "falls behind") {
				continue
			}
			all := scanUsers(r.m, anyUser)
			if reader.follow(r.m); !slices.Equal(reader.sorted(), all) || !slices.Equal(r.m.Users(), all) {
				rt.Fatalf("the reader has %v and Users %v, want %v", reader.sorted(), r.m.Users(), all)
			}
			if got, want := r.m.Selected(moved), scanUsers(r.m, isMoved); !slices.Equal(got, want) {
				rt.Fatalf("selected %v, want %v", got, want)
			}
			s, fresh := r.m.s, *r.m.s
			if fresh.rebuild(); !maps.Equal(s.deleted, fresh.deleted) || !maps.Equal(s.hosted, fresh.hosted) || s.missealed != fresh.missealed {
				rt.Fatal("the indexes of users have drifted")
			}
		}
	})
}

func TestUserChangesFallBackToAllUsers(t *testing.T) {
	for name, change := range map[string]func(*rig){
		"snapshot":   func(r *rig) { restoreInPlace(t, r.m) },
		"dependency": func(r *rig) { r.ok(&SetSettings{Quota: p(int64(1))}) },
		"node":       func(r *rig) { r.ok(&UpdateNode{Node: founder, Name: p("hq")}) },
		"overflow": func(r *rig) {
			r.ok(&UpdateUser{User: id(1001), Name: p("missed")})
			for i := range 2 * keptUserChanges {
				r.ok(&UpdateUser{User: id(1000), Name: p(fmt.Sprint(i))})
			}
		},
	} {
		r := company(t, 3)
		r.m.Users()
		seen := r.m.UserChanges(0, Values).Revision
		change(r)
		if c := r.m.UserChanges(seen, Values); !c.IsAll || !slices.Equal(c.Users, scanUsers(r.m, anyUser)) {
			t.Errorf("%s: got %+v, want all users", name, c)
		} else if c = r.m.UserChanges(c.Revision, Values); c.IsAll || len(c.Users) > 0 {
			t.Errorf("%s: the next call got %+v, want nothing", name, c)
		}
	}
}

func TestReadersOfOneChangeLookAtOneUser(t *testing.T) {
	r, reader, tested := company(t, 1000), new(mirror), 0
	counting := Select(func(*User) bool { tested++; return true })
	reader.follow(r.m)
	r.m.Selected(counting)
	for _, b := range []Body{
		&CreateUser{User{ID: id(7), Mailbox: box(7), Address: "new@company.com", Home: founder}},
		&UpdateUser{User: id(7), Name: p("New")}, &DeleteUser{id(7)}, &RestoreUser{id(7)},
	} {
		tested = 0
		moves := r.m.LastChange(Moves)
		r.ok(b)
		r.m.Selected(counting)
		if c := reader.follow(r.m); c.IsAll || len(c.Users)+len(c.Deleted) != 1 || tested > 1 {
			t.Errorf("%s: %d users were listed and %d tested", b.kind(), len(c.Users)+len(c.Deleted), tested)
		}
		if isMove := r.m.LastChange(Moves) != moves; isMove != (b.kind() == KindRestoreUser) {
			t.Errorf("%s: Moves is %v", b.kind(), isMove)
		}
	}
}
