package protect

import (
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/data/replicas"
)

// PutDefaults adds the protections of a new company to the values of its first settings. Replicas are on unless r declines them.
func PutDefaults(values map[string]string, r apitypes.InitRequest) error {
	for _, name := range r.Decline {
		if err := CheckName(name); err != nil {
			return err
		}
		part.DeclineMark(name).MustPut(values, part.Declined)
	}

	if !slices.Contains(r.Decline, apitypes.ProtectReplicas) {
		replicas.EnabledKey.MustPut(values, "on")
	}
	return nil
}
