package apitypes

import "time"

// WipeCaveat is the limit of a wipe, as a sentence for display.
const WipeCaveat = "A phone that stays offline or ignores the order is not wiped."

// PhoneState says whether a device may synchronize, and how far its wipe has come.
type PhoneState string

// PhoneState values.
const (
	// PhoneActive means that the device may synchronize.
	PhoneActive PhoneState = "active"
	// PhoneBlocked means that the device is refused, but keeps its data.
	PhoneBlocked PhoneState = "blocked"
	// PhoneWipeRequested means that the device has not received the order yet.
	PhoneWipeRequested PhoneState = "wipe-requested"
	// PhoneWipeSent means that the device has fetched the order, but has not acknowledged it.
	PhoneWipeSent PhoneState = "wipe-sent"
	// PhoneWipeUnverified means that the order was acknowledged, but without proof that the device did so.
	PhoneWipeUnverified PhoneState = "wipe-unverified"
	// PhoneWipeConfirmed means that the device has acknowledged the order with a valid password or its last policy key.
	PhoneWipeConfirmed PhoneState = "wipe-confirmed"
	// PhoneWipeUnsupported means that the device's protocol version has no account wipe. It is blocked and gets no folders.
	PhoneWipeUnsupported PhoneState = "wipe-unsupported"
)

// Label returns the state in English.
func (s PhoneState) Label() string {
	return map[PhoneState]string{
		PhoneActive: "Sync allowed", PhoneBlocked: "Sync blocked", PhoneWipeRequested: "Wipe requested",
		PhoneWipeSent: "Wipe sent, not confirmed", PhoneWipeConfirmed: "Wipe confirmed", PhoneWipeUnsupported: "Blocked, too old for a wipe",
		PhoneWipeUnverified: "Wipe acknowledged, not verified",
	}[s]
}

// PhoneAction is a change to a device.
type PhoneAction string

// PhoneAction values.
const (
	// BlockPhone refuses the device at all offices.
	BlockPhone PhoneAction = "block"
	// WipePhone also orders the device to delete the account and its data.
	WipePhone PhoneAction = "wipe"
	// AllowPhone withdraws a block or a wipe.
	AllowPhone PhoneAction = "allow"
	// RemovePhone removes an active device from the list. It returns if it synchronizes again.
	RemovePhone PhoneAction = "remove"
)

// Label returns the text of the action's button in English.
func (a PhoneAction) Label() string {
	return map[PhoneAction]string{BlockPhone: "Block", WipePhone: "Wipe account", AllowPhone: "Allow again", RemovePhone: "Remove"}[a]
}

// Phone is a device that uses Exchange ActiveSync.
type Phone struct {
	// ID is the identifier that the device has chosen.
	ID string `json:"id"`
	// Name is the name or model that the device reports.
	Name string `json:"name"`
	// LastSync is when the device last made a request, to within 15 minutes.
	LastSync time.Time `json:"last_sync"`
	// State says whether the device may synchronize, and how far its wipe has come.
	State PhoneState `json:"state"`
	// Actions lists the changes that are possible now.
	Actions []PhoneAction `json:"actions"`
}

// PhoneList lists a user's ActiveSync devices.
type PhoneList struct {
	// IsOn is true if the company has turned ActiveSync on.
	IsOn bool `json:"on"`
	// IsUnknown is true if the list is empty because the user's office did not respond.
	IsUnknown bool `json:"unknown,omitempty"`
	// Phones lists the devices by ID.
	Phones []Phone `json:"phones"`
}

// UserPhone is an ActiveSync device with its user.
type UserPhone struct {
	Phone
	// Address is the user's email address.
	Address string `json:"address"`
	// UserName is the user's full name.
	UserName string `json:"user_name,omitempty"`
	// Office is the name of the user's home office.
	Office string `json:"office"`
}

// CompanyPhones lists the ActiveSync devices of many users.
type CompanyPhones struct {
	// IsOn is true if the company has turned ActiveSync on.
	IsOn bool `json:"on"`
	// Phones lists the devices by their user's address, then by ID.
	Phones []UserPhone `json:"phones"`
	// Unreachable names the offices whose devices are unknown because they did not respond.
	Unreachable []string `json:"unreachable,omitempty"`
	// Outdated is never set. It remains for programs that read it.
	Outdated []string `json:"outdated,omitempty"`
}

// PhoneChange is a change to one of a user's ActiveSync devices.
type PhoneChange struct {
	// Address is the user's email address.
	Address string `json:"address"`
	// Phone is the device's ID or name.
	Phone string `json:"phone"`
	// Action is "block", "wipe", "allow" or "remove".
	Action PhoneAction `json:"action"`
}
