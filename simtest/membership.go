package simtest

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/log/simfs"
	"posthouse/mesh"
	"posthouse/simtest/record"
)

// Burn permanently destroys an office and all its data.
func (w *World) Burn(office string) {
	o := w.Office(office)
	o.PowerCut(simfs.LoseAll, DropView)
	w.note("%s is destroyed", office)
	w.ledger.noteOfficeLost(o, time.Time{}, nil)
	o.recordState(record.Burnt)
	o.lost.Store(true)
	o.burnt.Store(true)
}

// Revoke revokes an office's node at the first other office where that succeeds. The node keeps running. Revoke returns
// the offices that could learn of it immediately.
func (w *World) Revoke(office string) (knew []string, err error) {
	o := w.Office(office)
	err = fmt.Errorf("no office is available to revoke %s", office)
	for _, by := range w.members() {
		p := by.process()
		if by == o || p == nil {
			continue
		}
		o.lost.Store(true) // it may learn of the revocation before the reply arrives
		ctx, cancel := context.WithTimeout(Ctx(), 20*time.Second)
		err = api.RevokeNode.Do(ctx, p.api, office)
		cancel()
		if s := by.Status(); err != nil && s.Master != "" &&
			!slices.ContainsFunc(s.Members, func(m apitypes.Member) bool { return m.Name == office }) {
			err = nil // it succeeded, but the reply timed out
		}
		if err != nil {
			o.lost.Store(false)
			continue
		}
		w.note("%s is revoked by %s", office, by.Name)
		w.ledger.noteOfficeLost(o, time.Time{}, nil)
		w.keeper.State(office, record.Revoked)
		o.apart.Store(true)
		for _, k := range w.component(by) {
			knew = append(knew, k.Name)
		}
		return knew, nil
	}
	return nil, err
}

// Join joins an office to the mesh with a token, through the office at, and creates its user. Each step may take up to
// limit.
func (w *World) Join(office, at string, limit time.Duration) error {
	o := w.Office(office)
	o.Start()
	w.note("%s sends a join request to %s", office, at)
	err := fmt.Errorf("%s is down", office)
	w.within(time.Minute, func() bool { // until it has started
		if p := o.process(); p != nil {
			err = api.Join.Do(Ctx(), p.api, apitypes.JoinRequest{Target: w.tokenFor(o), At: netip.AddrPortFrom(w.Office(at).Addr, 44337).String()})
		}
		return err == nil
	})
	if err != nil {
		return fmt.Errorf("join: %w", err)
	}
	took, ok := w.within(limit, func() bool {
		w.renewToken(o, w.Office(at))
		return o.Status().State == string(mesh.Serving)
	})
	if !ok {
		return fmt.Errorf("%s did not join within %v: %v", office, limit, o.Status().JoinProgress)
	}
	o.apart.Store(false)
	w.note("%s joined after %v", office, took.Round(time.Second))
	w.learnNodes(o.Status())
	o.recordState(record.On)
	password := testPassword
	_, ok = w.within(limit, func() bool {
		for _, by := range w.members() {
			if p := by.process(); p != nil {
				ctx, cancel := context.WithTimeout(Ctx(), 20*time.Second)
				_, err := api.CreateUser.Call(ctx, p.api, apitypes.UserChange{Address: office + "@" + Domain, Home: &office, Password: &password})
				cancel()
				if err == nil {
					return true
				}
			}
		}
		return false
	})
	if !ok {
		return fmt.Errorf("no office could create the user for %s", office)
	}
	return nil
}

// catchUp runs the "posthouse join" command that an office's condition recommends when the office does not recognize
// the current master.
func (w *World) catchUp(o *Office) bool {
	for _, c := range o.Status().Conditions {
		_, host, says := strings.Cut(c.NextStep, "posthouse join ")
		if p := o.process(); says && p != nil && (c.Name == "mesh.behind" || c.Name == "mesh.promoted") {
			host, _, _ = strings.Cut(host, ". ")
			err := api.Join.Do(Ctx(), p.api, apitypes.JoinRequest{Target: host})
			w.note("%s requests to rejoin at %s: %s", o.Name, host, outcomeText(err))
			return err == nil
		}
	}
	return false
}

// renewToken retries a join with a new token if the mesh has rejected the old one. The current master's clock may be a
// day ahead of that of the master that issued it.
func (w *World) renewToken(o, door *Office) {
	if !o.has("join.token") {
		return
	}
	p, by := o.process(), door.process()
	if p == nil || by == nil {
		return
	}
	ctx, cancel := context.WithTimeout(Ctx(), 20*time.Second)
	defer cancel()
	if token, err := api.CreateToken.Call(ctx, by.api, o.tokenRequest()); err == nil {
		w.note("%s requests to join with a new token: %s", o.Name,
			outcomeText(api.Join.Do(Ctx(), p.api, apitypes.JoinRequest{Target: token.Secret, At: netip.AddrPortFrom(door.Addr, 44337).String()})))
	}
	time.Sleep(5 * time.Second)
}

// Promote makes an office the master without a majority. The offices in forget never return.
func (w *World) Promote(office string, forget ...string) error {
	return w.requestPromotion(office, apitypes.PromoteRequest{Confirm: true, Forget: forget})
}

func (w *World) requestPromotion(office string, request apitypes.PromoteRequest) error {
	p := w.Office(office).process()
	if p == nil {
		return fmt.Errorf("promote: %s is down", office)
	}
	w.promoting.Store(true)
	r, err := api.Promote.Call(Ctx(), p.api, request)
	if err == nil && !r.Done {
		err = fmt.Errorf("promote: the promotion was not carried out")
	}
	if err != nil {
		return err
	}
	w.promoted.Store(r.Generation)
	w.note("%s is promoted: generation %d", office, r.Generation)
	return nil
}

// revokedOffice is a revoked node and its state shortly after the revocation.
type revokedOffice struct {
	o    *Office
	at   time.Time
	knew []string // the offices that could learn of it immediately
	hash string   // of its domain state, after revocationDelay
}

// revocationDelay is how long after a revocation a reachable node may still communicate with the revoked one.
const revocationDelay = 10 * time.Second

// shownFor is how long the status shows a path through a third office after its last use.
const shownFor = time.Minute

func (x *player) join(o *Office, at ...string) {
	if len(at) == 0 {
		at = []string{x.w.Offices[0].Name}
	}
	x.allowLateMail(o, x.r.Plan.Length)
	if err := x.w.Join(o.Name, at[0], x.r.Plan.Length+10*time.Minute); err != nil {
		x.w.violation(HealsInTime, "%v", err)
	}
}

func (x *player) revoke(o *Office) {
	w := x.w
	defer w.lockMembership()()
	if o.apart.Load() {
		return
	}
	var u *revokedOffice
	_, ok := w.within(x.r.Plan.Length+5*time.Minute, func() bool {
		knew, err := w.Revoke(o.Name)
		if err == nil {
			u = &revokedOffice{o: o, at: time.Now(), knew: knew}
		}
		return err == nil
	})
	if !ok {
		w.violation(HealsInTime, "%s could not be revoked", o.Name)
		return
	}
	x.allowLateMail(o, 1000*time.Hour)
	time.Sleep(revocationDelay)
	u.hash = o.Status().StateHash
	x.mu.Lock()
	defer x.mu.Unlock()
	x.revoked = append(x.revoked, u)
}

// promote waits up to patience until no other office is the master, and then promotes o, as the admin console advises.
func (x *player) promote(o *Office, patience time.Duration, forget ...string) (done bool) {
	_, done = x.w.within(patience, func() bool {
		s := o.Status()
		return s.State == string(mesh.Serving) && (s.Master == "" || s.Master == o.Name) && x.w.Promote(o.Name, forget...) == nil
	})
	return done
}

// mustPromote is like promote but reports a violation if it fails.
func (x *player) mustPromote(o *Office, forget ...string) {
	if !x.promote(o, x.r.Plan.Length+5*time.Minute, forget...) {
		x.w.violation(MeshRules, "%s could not be promoted", o.Name)
	}
}

// checkLineage checks that all offices follow the promoted one.
func (x *player) checkLineage() {
	want := x.w.promoted.Load()
	if want == 0 {
		return
	}
	for _, o := range x.w.members() {
		x.w.checked(MeshRules, 1)
		if g := o.Status().Generation; g < want {
			x.w.violation(MeshRules, "%s is in generation %d, but another office was promoted to generation %d", o.Name, g, want)
		}
	}
}

// checkRevoked checks that revoked nodes were cut off: no office lists them, their domain state stopped changing, and no
// mail reached them.
func (x *player) checkRevoked() {
	w := x.w
	for _, u := range x.revoked {
		name := u.o.Name
		for _, o := range w.members() {
			w.checked(RevokedIsOut, 1)
			for _, m := range o.Status().Members {
				if m.Name == name {
					w.violation(RevokedIsOut, "%s lists %s, which was revoked", o.Name, name)
				}
			}
		}
		if !u.o.Up() {
			continue
		}
		w.checked(RevokedIsOut, 1)
		if now := u.o.Status().StateHash; u.hash != "" && now != u.hash {
			w.violation(RevokedIsOut, "%s received domain state after it was revoked", name)
		}
		time.Sleep(time.Until(u.at.Add(revocationDelay + shownFor)))
		for _, m := range u.o.Status().Members {
			w.checked(RevokedIsOut, 1)
			if m.Path == "direct" || strings.HasPrefix(m.Path, "via ") {
				w.violation(RevokedIsOut, "%s is still connected to %s: %s", name, m.Name, m.Path)
			}
		}
		b, err := w.Open(name, false)
		if err != nil {
			continue
		}
		there := map[string]bool{}
		for _, l := range b.Messages {
			there[l.Subject] = true
		}
		w.ledger.mu.Lock()
		attempts := slices.Clone(w.ledger.attempts)
		w.ledger.mu.Unlock()
		for _, a := range attempts {
			if a.to != name+"@"+Domain || !slices.Contains(u.knew, a.at) || a.when.Before(u.at.Add(revocationDelay)) {
				continue
			}
			w.checked(RevokedIsOut, 1)
			if there[a.subject] {
				w.violation(RevokedIsOut, "%s reached %s, which was revoked", a.subject, name)
			}
		}
	}
}

// detourTime is how long after a line cut or an address change both ends must report a path through a third office.
const detourTime = time.Minute

// detours checks that two offices with a cut line communicate through a third one that reaches both. since records when
// each such situation began, and is kept between calls.
func (x *player) detours(since map[[2]string]time.Time) {
	w := x.w
	open := func(a, b *Office) bool {
		return w.lines[[2]netip.Addr{a.Addr, b.Addr}] == line{} && w.lines[[2]netip.Addr{b.Addr, a.Addr}] == line{}
	}
	var offices []*Office // collected before taking w.mu, because an office's lock comes first
	for _, o := range w.members() {
		if o.settled() {
			offices = append(offices, o)
		}
	}
	for _, a := range offices {
		for _, b := range offices {
			k := [2]string{a.Name, b.Name}
			w.mu.Lock()
			around := a != b && w.lines[[2]netip.Addr{a.Addr, b.Addr}].cut && slices.ContainsFunc(offices, func(c *Office) bool {
				return c != a && c != b && open(a, c) && open(c, b)
			})
			renumbered := w.renumbered
			w.mu.Unlock()
			if !around || x.mayBeLate(a) || x.mayBeLate(b) {
				delete(since, k)
				continue
			}
			if since[k].IsZero() {
				since[k] = time.Now()
			}
			if time.Since(since[k]) < detourTime || time.Since(renumbered) < detourTime {
				continue
			}
			w.checked(MeshRules, 1)
			for _, m := range a.Status().Members {
				if m.Name == b.Name && !strings.HasPrefix(m.Path, "via ") {
					w.violation(MeshRules, "%s and %s are disconnected and a third office reaches both, but %s reports the path %q", a.Name, b.Name,
						a.Name, m.Path)
					delete(since, k)
				}
			}
		}
	}
}

// settled reports whether the office's node has run for longer than detourTime.
func (o *Office) settled() bool {
	p := o.process()
	return p != nil && time.Since(p.began) > detourTime
}
