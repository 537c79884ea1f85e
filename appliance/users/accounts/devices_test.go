package accounts

import (
	"testing"

	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// A server that joins with its users brings such devices.
func TestADeviceLimitedToOneOfficeIsListedAndCanBeDeleted(t *testing.T) {
	acc, eva, do := withBranch(t)
	do(&domain.PutDevice{Device: domain.Device{ID: identity.NewID(), Name: "copier", Node: 2, CIDR: "10.0.0.0/24",
		Senders: []string{eva.Address}}})
	if all, err := acc.Devices(t.Context()); err != nil || len(all) != 1 {
		t.Errorf("devices %+v, error %v", all, err)
	}
	if err := acc.DeleteDevice(t.Context(), "copier"); err != nil || len(acc.state.Devices(2)) > 0 {
		t.Errorf("the device was not deleted: %v", err)
	}
}
