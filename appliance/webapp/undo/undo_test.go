package undo

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mesh"
)

func TestActionIsTakenOnceByItsOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Store[int]
		owner, other, action := mesh.MailboxID{1}, mesh.MailboxID{2}, new(int)
		token := s.Add(owner, action, 0)
		if got, _ := s.Take(token, other); got != nil {
			t.Error("another user took the action")
		}
		time.Sleep(Lifetime - time.Second)
		got, putBack := s.Take(token, owner)
		if got != action || s.Get(token, owner) != nil {
			t.Fatal("the owner did not take the action")
		}
		if putBack(); s.Get(token, owner) != action {
			t.Error("the action was not put back")
		}
		if time.Sleep(time.Second); s.Get(token, owner) != nil {
			t.Error("the action did not expire")
		}
	})
}

func TestOldestActionsAreForgotten(t *testing.T) {
	for _, c := range []struct {
		maxActions, maxSize int
		sizes, want         []int
	}{
		{0, 0, []int{1, 2, 3}, []int{1, 2, 3}},
		{2, 0, []int{1, 2, 3}, []int{2, 3}},
		{0, 5, []int{1, 2, 3}, []int{2, 3}},
		{0, 5, []int{1, 9}, []int{9}},
	} {
		s := Store[int]{MaxActions: c.maxActions, MaxSize: c.maxSize}
		var tokens []string
		for _, size := range c.sizes {
			tokens = append(tokens, s.Add(mesh.MailboxID{}, &size, size))
		}
		var got []int
		for _, token := range tokens {
			if size := s.Get(token, mesh.MailboxID{}); size != nil {
				got = append(got, *size)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: kept %v", c, got)
		}
	}
}
