package theft

import (
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/diskstate"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

func TestEncryptionDropsNoStepAfterATheft(t *testing.T) {
	for want, disk := range map[string]diskstate.Record{
		"taken while running, was unlocked after the theft": {UnlockingKey: "key"},
		"holds its own key": {UnlockingKey: "key", IsKeyOnDisk: true},
	} {
		s, _, do := withBranch(t)
		x, _ := s.state.Node(2)
		plain := s.exposure(x, record{})

		do(diskstate.Records.For(mesh.NodeID(2).String()).Command(disk))
		encrypted := s.exposure(x, record{})

		before := plain.Describe()
		after := encrypted.Describe()
		changed := slices.DeleteFunc(slices.Clone(after), func(line string) bool { return slices.Contains(before, line) })
		if len(after) != len(before) || len(changed) != 1 || !strings.Contains(changed[0], want) {
			t.Errorf("got %q, want the lines %q with one about %q", after, before, want)
		}

		// The record must keep the fact, even if it has to be shortened, because a revocation hides the disk's state.
		theft := s.newRecord(encrypted)
		theft.Disk.Archives = strings.Fields(strings.Repeat("an-office ", 1000))
		if err := s.noteTheft(t.Context(), x, &theft); err != nil {
			t.Fatal(err)
		}
		do(&domain.RevokeNode{Node: 2})

		x, _ = s.state.Node(2)
		later := s.exposure(x, s.theftOf(x))
		if lines := later.Describe(); !slices.Equal(later.Users, plain.Users) || !strings.Contains(strings.Join(lines, " "), want) {
			t.Errorf("after the revocation: %q", lines)
		}
	}
}
