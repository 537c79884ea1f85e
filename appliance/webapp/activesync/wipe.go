package activesync

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/activesync/devices"
	"posthouse/appliance/webapp/activesync/items"
	"posthouse/appliance/webapp/activesync/wbxml"
)

const (
	// wipeFailed is the status for a device that reports a failed wipe (MS-ASPROV section 3.2.5.1.2.3).
	wipeFailed status = 2
	// noPolicyKey is the key of a device that has none. It is never issued.
	noPolicyKey = "0"
	// verificationTimeout outlasts the delay for a wrong password, but ends before Gmail gives up, after 30 seconds.
	verificationTimeout = 25 * time.Second
)

func (r *request) order() (devices.Order, error) {
	if r.deviceID == "" || r.login == "" {
		return devices.Order{}, nil
	}
	return r.d.Devices.OrderFor(r.login, r.deviceID)
}

// enforce answers a device that is blocked or to be wiped. No password has been checked, so it reveals nothing else.
func (r *request) enforce(order devices.Order) (*wbxml.Node, error) {
	switch {
	case order.Action != apitypes.WipePhone:
		return nil, deviceBlocked
	case r.command == "Ping": // it has no status for a wipe
		return nil, pingFoldersChanged
	case r.version < items.V161:
		return r.hideFolders()
	case r.command != "Provision":
		return nil, wipeRequested
	}
	if err := r.readBody(); err != nil {
		return nil, err
	}
	if r.body.Text("AccountOnlyRemoteWipe", "Status") == "1" {
		err := r.d.Devices.RecordWipe(r.ctx, order, cmp.Or(r.policyKey, noPolicyKey))
		r.verifyWipe(order)
		return r.root(success.element()), err
	}

	if err := r.d.Devices.RecordWipe(r.ctx, order, ""); err != nil { // the order matters more than its receipt
		r.h.Log.Warn("cannot record that a wipe was sent", "err", err)
	}
	outcome := success
	if r.body.Has("AccountOnlyRemoteWipe", "Status") {
		outcome = wipeFailed
	}
	return r.root(outcome.element(), wbxml.New("AccountOnlyRemoteWipe")), nil
}

// verifyWipe confirms an acknowledged wipe if the request has the user's password, because a device drops its policy key before
// (MS-ASPROV section 3.1.5.1.1). The portal checks the password as for any sign-in, or passes the acknowledgment to the user's home,
// where it arrives here again. The response does not depend on the result.
func (r *request) verifyWipe(order devices.Order) {
	acknowledgment, _ := wbxml.Encode(r.root(wbxml.New("AccountOnlyRemoteWipe", success.element()))) // the tags are known

	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.ctx), verificationTimeout) // a device that wipes itself may hang up
	defer cancel()
	repeated := r.http.Clone(ctx)
	repeated.Body = io.NopCloser(bytes.NewReader(acknowledgment))
	repeated.ContentLength = int64(len(acknowledgment))

	confirm := func(_ http.ResponseWriter, _ *http.Request, who portal.User) {
		if who.ID != order.User {
			return
		}
		if err := r.d.Devices.ConfirmWipe(ctx, who.Mailbox, order); err != nil {
			r.h.Log.Warn("cannot record that a wipe was confirmed", "user", who.Address, "err", err)
		}
	}
	r.d.Portal.RequirePassword(signin.ActiveSync, confirm).ServeHTTP(discardedResponse{}, repeated)
}

// discardedResponse is an http.ResponseWriter without a client.
type discardedResponse http.Header

// Header implements http.ResponseWriter.
func (d discardedResponse) Header() http.Header { return http.Header(d) }

// Write implements http.ResponseWriter.
func (discardedResponse) Write(data []byte) (int, error) { return len(data), nil }

// WriteHeader implements http.ResponseWriter.
func (discardedResponse) WriteHeader(int) {}

// hideFolders leads a device that knows no account wipe to an empty folder list.
func (r *request) hideFolders() (*wbxml.Node, error) {
	const emptyKey = "1"
	if r.command == "Sync" {
		return nil, syncFoldersChanged
	}
	if r.command != "FolderSync" {
		return nil, deviceBlocked
	}
	if err := r.readBody(); err != nil {
		return nil, err
	}
	if key := r.body.Text("SyncKey"); key != initialKey && key != emptyKey {
		return nil, folderBadKey
	}
	return r.folderChanges(emptyKey, nil), nil
}
