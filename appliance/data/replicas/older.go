package replicas

import (
	"errors"

	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/rows"
)

// NameOlderOffice returns the error of copying a mailbox to an office. If updating that office is the remedy, the error says so.
func NameOlderOffice(err error, office string) error {
	if !errors.Is(err, rows.ErrPagesUnsupported) {
		return err
	}
	return apitypes.Errorf(apitypes.Conflict, "mailbox.older-office",
		"The mailbox is too large for the version of Posthouse at %s. Update that office first.", office)
}
