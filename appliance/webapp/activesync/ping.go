package activesync

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/activesync/devices"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/rows"
)

// A device may wait for 1 to 30 minutes, which is below the timeout that the manual gives HAProxy.
const (
	minWaitSeconds = 60
	maxWaitSeconds = 1800
)

// maxFolders is how many folders one request may name.
const maxFolders = 2000

// The status codes of Ping (MS-ASCMD section 2.2.3.177.11).
const (
	pingChanged        status = 2
	pingIncomplete     status = 3
	pingBadInterval    status = 5
	pingTooManyFolders status = 6
	pingFoldersChanged status = 7
)

func permittedWait(seconds int) int { return min(max(seconds, minWaitSeconds), maxWaitSeconds) }

func (r *request) ping() (*wbxml.Node, error) {
	if len(r.body.Find("Folders").Elements()) > maxFolders {
		return r.root(pingTooManyFolders.element(), wbxml.Int("MaxFolders", maxFolders)), nil
	}
	if err := acquire(r.ctx, r.session.turn); err != nil {
		return nil, err
	}
	r.session.pingSeconds = r.body.Int("HeartbeatInterval", r.session.pingSeconds)
	if r.body.Has("Folders") {
		r.session.pingFolders = nil
		for _, n := range r.body.Find("Folders").Elements() {
			r.session.pingFolders = append(r.session.pingFolders, n.Text("Id"))
		}
	}
	seconds := r.session.pingSeconds
	ids := r.session.pingFolders
	<-r.session.turn
	switch {
	case seconds == 0 || len(ids) == 0:
		return nil, pingIncomplete
	case seconds != permittedWait(seconds):
		return r.root(pingBadInterval.element(), wbxml.Int("HeartbeatInterval", permittedWait(seconds))), nil
	}
	response, err := r.wait(seconds, func(all folders) (*wbxml.Node, error) { return r.findChanged(all, ids) })
	return cmp.Or(response, r.root(success.element())), err
}

// findChanged returns the response of Ping, or nil if the device is up to date.
func (r *request) findChanged(all folders, ids []string) (*wbxml.Node, error) {
	if err := r.checkHierarchy(all, pingFoldersChanged); err != nil {
		return nil, err
	}
	changed := wbxml.New("Folders")
	for _, f := range all {
		if !slices.Contains(ids, f.id) {
			continue
		}
		s, err := r.openSnapshot(f.id)
		if err != nil {
			return nil, err
		}
		if s.Key == "" { // iOS also names folders that it has never synchronized
			continue
		}
		pending, err := r.pendingChanges(f, s, r.sourceOf(f, s))
		if err != nil && !errors.Is(err, syncBadKey) {
			return nil, err
		}
		if len(pending) > 0 || err != nil {
			changed.Add(wbxml.Text("Folder", f.id))
		}
	}
	if len(changed.Children) == 0 {
		return nil, nil
	}
	return r.root(pingChanged.element(), changed), nil
}

// wait calls check now and after each change to the mailbox, until it returns a response. It returns nil when the time is up.
func (r *request) wait(seconds int, check func(folders) (*wbxml.Node, error)) (*wbxml.Node, error) {
	w := r.sessions.newWaiter(r.session)
	defer r.mail.Box.Watch(w.wake)()
	signedIn, stop := portal.WhileSignedIn(r.ctx)
	defer stop()
	timeout := time.After(time.Duration(seconds) * time.Second)
	for {
		// A change of a calendar is announced just before it can be read. An empty update waits for it.
		if err := r.h.Store.Rows().Update(r.ctx, calendars.RowPrefix(r.who.Mailbox), func(*rows.Tx) error { return nil }); err != nil {
			return nil, err
		}
		response, err := r.inTurn(check)
		reason := r.http.Header.Get(noWaitField)
		switch {
		case response != nil || err != nil:
			return response, err
		case reason == noWaitFull:
			return nil, errBusy
		case reason != "":
			return nil, nil
		}
		r.release()
		select {
		case <-w.woken:
		case <-w.replaced:
			return nil, nil
		case <-timeout:
			return nil, nil
		case <-signedIn.Done(): // the next request is refused, or reaches the new home
			return nil, nil
		}
		order, err := r.order()
		mayContinue := !order.IsRefusal() && devices.IsOn.Get(r.state) && portal.IsSignedIn(r.ctx)
		if err != nil || !mayContinue {
			return nil, err
		}
		if err := r.checkDevice(); err != nil {
			return nil, err
		}
		r.now = r.h.UserNow(r.who.Mailbox)
	}
}
