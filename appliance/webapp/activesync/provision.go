package activesync

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"posthouse/appliance/webapp/activesync/devices"
	"posthouse/appliance/webapp/activesync/items"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/mesh/textfit"
)

const (
	// probeID is the device ID with which Android tests an account. Nothing is stored for it.
	probeID  = "validate"
	probeKey = "1"
	// lastSyncPrecision keeps most requests from writing the device's row.
	lastSyncPrecision = 15 * time.Minute
	policyType        = "MS-EAS-Provisioning-WBXML"
)

// The status codes of a policy (MS-ASPROV section 2.2.2.54.1).
const (
	unknownPolicyType status = 3
	wrongTemporaryKey status = 5
)

// checkDevice lists a new device, and refuses one that has not acknowledged the current policy. Without a policy no device needs a key,
// because Android demands the rights of a device administrator for any policy.
func (r *request) checkDevice() error {
	needsLock := devices.NeedsScreenLock.Get(r.state)
	if r.command == "Provision" {
		return nil
	}
	if r.deviceID == probeID {
		isSetup := r.command == "FolderSync" || r.command == "Settings"
		if !isSetup || needsLock && r.policyKey != probeKey {
			return notProvisioned
		}
		return nil
	}
	d, err := r.d.Devices.Get(r.who.Mailbox, r.deviceID)
	if err != nil {
		return err
	}
	if err := r.checkPolicy(d, needsLock); err != nil {
		return err
	}

	isOutdated := r.h.Now().Sub(d.LastSync).Abs() >= lastSyncPrecision || d.CanWipe != (r.version >= items.V161)
	if isOutdated {
		err = r.updateDevice(func(*devices.Device) {})
	}
	if err != nil && d.ID == "" { // an unlisted device could not be wiped
		return err
	}
	if err != nil { // mail stays readable on a full disk
		r.h.Log.Info("cannot record a phone's last sync", "user", r.who.Address, "err", err)
	}

	r.session = r.sessions.get(r.who.Mailbox, r.deviceID)
	return nil
}

func (r *request) checkPolicy(d devices.Device, needsLock bool) error {
	switch {
	case r.command == "Ping": // it carries no policy key, so the device is led to a command that does
		if d.ID == "" || d.Policy.HasScreenLock != needsLock {
			return pingFoldersChanged
		}
	case !needsLock && !d.Policy.HasScreenLock:
	case d.Policy.Key == "" || r.policyKey == "":
		return notProvisioned
	case d.Policy.Key != r.policyKey:
		return wrongPolicyKey
	case d.Policy.HasScreenLock != needsLock:
		return policyChanged
	}
	return nil
}

// updateDevice stores what the request reveals about the device, and the changes of edit.
func (r *request) updateDevice(edit func(*devices.Device)) error {
	if r.deviceID == probeID {
		return nil
	}
	err := r.d.Devices.Update(r.ctx, r.who.Mailbox, r.deviceID, func(d *devices.Device) {
		about := r.body.Find("DeviceInformation", "Set")
		name := cmp.Or(about.Text("FriendlyName"), about.Text("Model"), d.Name, r.deviceType, r.deviceID)
		d.Name = fmt.Sprintf("%.80s", oneLine(name))
		d.Login = fmt.Sprintf("%.320s", r.login)
		d.CanWipe = r.version >= items.V161
		d.LastSync = r.h.Now().Truncate(time.Second)
		edit(d)
	})
	if errors.Is(err, devices.ErrTooMany) {
		return tooManyDevices
	}
	return err
}

func oneLine(text string) string { return textfit.Line(strings.ToValidUTF8(text, " ")) }

func (r *request) provision() (*wbxml.Node, error) {
	policy := r.body.Find("Policies", "Policy")
	response := r.root()
	if r.body.Has("DeviceInformation") {
		response.Add(wbxml.New("Settings:DeviceInformation", success.element()))
	}
	response.Add(success.element())
	var (
		key  string
		data *wbxml.Node
		err  error
	)
	switch {
	case policy == nil:
		return response, nil
	case policy.Text("PolicyType") != policyType:
		err = unknownPolicyType
	case policy.Has("Status"):
		key, err = r.acknowledgePolicy(policy)
	default:
		key, data, err = r.offerPolicy()
	}
	if err != nil && !isAny(err, unknownPolicyType, wrongTemporaryKey) {
		return nil, err
	}
	outcome, _ := statusOf(err) // other errors have just been returned
	result := wbxml.New("Policy", wbxml.Text("PolicyType", policyType), outcome.element(), wbxml.Optional("PolicyKey", key), data)
	return response.Add(wbxml.New("Policies", result)), nil
}

func (r *request) offerPolicy() (temporaryKey string, data *wbxml.Node, err error) {
	offered := devices.Policy{HasScreenLock: devices.NeedsScreenLock.Get(r.state)}
	if temporaryKey, err = r.randomKey(31); err != nil {
		return "", nil, err
	}
	if offered.Key, err = r.randomKey(31); err != nil {
		return "", nil, err
	}
	err = r.updateDevice(func(d *devices.Device) {
		d.Offered = offered
		d.TemporaryKey = temporaryKey
	})
	document := wbxml.New("EASProvisionDoc", wbxml.Bool("DevicePasswordEnabled", offered.HasScreenLock))
	return temporaryKey, wbxml.New("Data", document), err
}

func (r *request) acknowledgePolicy(policy *wbxml.Node) (key string, err error) {
	const applied, appliedScreenLock = 1, 2
	if r.deviceID == probeID {
		return probeKey, nil
	}
	d, err := r.d.Devices.Get(r.who.Mailbox, r.deviceID)
	outcome := policy.Int("Status", 0)
	switch {
	case err != nil:
		return "", err
	case d.TemporaryKey == "" || d.TemporaryKey != policy.Text("PolicyKey"):
		return "", wrongTemporaryKey
	case d.Offered.HasScreenLock && outcome != applied && outcome != appliedScreenLock:
		return "", notProvisionable
	}
	return d.Offered.Key, r.updateDevice(func(stored *devices.Device) { stored.Policy = d.Offered })
}
