package layout

import (
	"net/http"

	"posthouse/appliance/users/portal"
)

// DevicesURL is the address of Settings > Devices, which lists what several features know about a user's devices.
const DevicesURL = "/me?" + portal.TabParam + "=devices"

// Device is a row of Settings > Devices. Its texts are translated.
type Device struct {
	Kind, Name string
	Details    []string
	// Warning, if not "", is a consequence of the removal that the user must confirm.
	Warning string
	// To remove the device, the page posts ID in the form field IDField to RemovePath. The handler must redirect with AfterRemoval.
	RemovePath, IDField, ID string
	// Actions, if not nil, replace the button Remove.
	Actions []DeviceAction
}

// DeviceAction is a button of a Device. After the user has confirmed Warning, the page posts Name in the form field "do".
type DeviceAction struct{ Name, Label, Warning string }

// DeviceSource returns a user's devices of one kind. isIncomplete is true if an office did not respond.
type DeviceSource func(r *http.Request, who portal.User) (devices []Device, isIncomplete bool)

// AfterRemoval returns the page to show once a device has been removed: Settings > Devices if the form was there, or else ownPage.
func AfterRemoval(r *http.Request, ownPage string) string {
	if r.URL.Query().Get(portal.TabParam) == "devices" {
		return DevicesURL + "&done=removed"
	}
	return ownPage
}
