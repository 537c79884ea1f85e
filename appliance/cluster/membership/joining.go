package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/hostname"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// Join starts joining this node to a mesh: it saves the join parameters and starts the retry loop.
// A revoked node first restarts with a new key and keeps its mail. A node that is already a member
// fetches the current member list instead. Join implements api.Join.
func (ms *Members) Join(ctx context.Context, r apitypes.JoinRequest) error {
	cl := ms.cl
	if err := cl.Lifecycle.CheckStarted(); err != nil {
		return err
	}
	phase := *cl.Peers.Phase.Load()
	revoked := cl.Peers.IsRevoked()
	in := IntentOf(r)
	hasNames := r.Name != "" || r.Host != ""
	if hasNames && cl.Record.Get().Member && !revoked {
		return ErrNamesFixed().WithNext("%v", hostname.Remedy(cl.Config.Name))
	}
	if hasNames && in.Target == "" {
		in = ms.lastIntent()
		in.BranchOnly = in.BranchOnly || r.BranchOnly
		in.DisplayName = cmp.Or(r.DisplayName, in.DisplayName)
		in.Encryption = cmp.Or(IntentOf(r).Encryption, in.Encryption)
	}
	if in.Target == "" {
		return ErrNoJoinTarget
	}
	if in.Encryption == join.EncryptionOn {
		if err := ms.checkCanEncrypt(); err != nil {
			return err
		}
	}
	if ms.unchosen.Load() != nil { // its ID is taken, and only its present key can hand over its mail
		c := ms.RejectedCondition()
		return apitypes.Errorf(apitypes.Conflict, "twins.unchosen", "%v", c.TextPhrase()).WithNext("%v", c.NextPhrase())
	}
	if phase == mesh.Serving && !revoked && cl.Record.Get().Member && !join.IsToken(in.Target) {
		return ms.refreshMembers(ctx, in)
	}
	if phase != mesh.Fresh && phase != mesh.Joining && !revoked {
		return apitypes.Errorf(apitypes.Conflict, "mesh.member", "This office already belongs to a company (state: %s).", phase)
	}
	if in.Admin != "" && in.VerificationCode == "" {
		return ErrNoJoinCode
	}
	if join.IsToken(in.Target) {
		if _, err := identity.ParseToken(in.Target); err != nil {
			return &apitypes.Error{Kind: apitypes.Usage, Code: "join.token", Text: apitypes.FormatSentence(err.Error()),
				NextStep: "Ask an administrator to create a new token: posthouse token add."}
		}
	}
	if err := ms.saveJoinNames(r); err != nil {
		return err
	}
	if err := cl.saveIdentity(); err != nil {
		return err
	}
	if revoked {
		return ms.rejoin(in)
	}
	isChanged := in != ms.lastIntent() || ms.HasNewNames()
	if isChanged && cl.cryptDir().IsPending() { // the new join may not be an encrypted one
		ms.stopJoin()
		if cl.Record.Get().Member {
			return apitypes.Errorf(apitypes.Conflict, "mesh.member", "This office already belongs to a company.")
		}
		cl.Peers.SetPhase(mesh.Joining)
		return ms.discardEncryption(in)
	}
	ms.ClearProgress()
	if err := cl.Record.Update(func(rec *record.Record) { rec.Intent = storable(in) }); err != nil {
		return err
	}
	cl.Peers.SetPhase(mesh.Joining)
	if ms.HasNewNames() {
		ms.setIntent(in)
		ms.restartToRename()
		return nil
	}
	ms.StartJoin(in)
	return nil
}

// rejoin restarts a revoked node, which then joins with a new key.
func (ms *Members) rejoin(in join.Intent) error {
	cl := ms.cl
	ms.ClearProgress()
	err := cl.Record.Update(func(rec *record.Record) {
		rec.Intent = storable(in)
		rec.Member, rec.Rejoining, rec.Peers = false, true, nil
		rec.TwinTokens = nil
		rec.HasHandedOver = false
	})
	if err != nil {
		return err
	}
	ms.ReportProgress("this office was revoked; it restarts with a new key and keeps its mail")
	cl.Peers.SetPhase(mesh.Joining)
	cl.d.Restart(in)
	return nil
}

// storable returns what node.json holds of an intent. A password is not stored, so such a join cannot resume after a restart.
func storable(in join.Intent) join.Intent {
	if in.Admin != "" {
		return join.Intent{}
	}
	in.Password = ""
	return in
}

// The errors for an incomplete join request.
var (
	ErrNoJoinTarget = apitypes.Errorf(apitypes.Usage, "join.target", "Enter a join token or a host name such as mail.company.com.")
	ErrNoJoinCode   = apitypes.Errorf(apitypes.Usage, "join.code",
		"Enter the code from the other office's status page. The code ensures that you are signing in to that office and not to an impostor.")
)

// IntentOf returns the join parameters of a request.
func IntentOf(r apitypes.JoinRequest) join.Intent {
	target, at := join.ParseCommand(r.Target)
	in := join.Intent{Target: target, JoinAddresses: cmp.Or(r.At, at), Admin: r.Admin, Password: r.Password, VerificationCode: r.Code,
		BranchOnly: r.BranchOnly, DisplayName: r.DisplayName}
	switch {
	case r.Encrypt != nil && !*r.Encrypt:
		in.Encryption = join.EncryptionOff
	case r.Encrypt != nil, join.HasEncryptFlag(r.Target):
		in.Encryption = join.EncryptionOn
	}
	return in
}

// ClearProgress discards the steps of an earlier join.
func (ms *Members) ClearProgress() {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.progress = nil
	ms.answer.Store(nil)
}

// ProbeJoinAddress returns the join address and verification code of the node that responds at the
// given name. It implements api.ProbeJoinAddress.
func (ms *Members) ProbeJoinAddress(ctx context.Context, at string) (apitypes.JoinEndpoint, error) {
	if err := ms.cl.Lifecycle.CheckStarted(); err != nil {
		return apitypes.JoinEndpoint{}, err
	}
	addr, code, err := ms.NewJoiner(join.Intent{}).Probe(ctx, at)
	return apitypes.JoinEndpoint{Address: addr, Code: code}, unavailable(err)
}

// unavailable converts a *join.Failure into an API error.
func unavailable(err error) error {
	if f, ok := errors.AsType[*join.Failure](err); ok {
		return &apitypes.Error{Kind: apitypes.Unavailable, Code: f.Code, Text: f.Text, NextStep: f.NextStep}
	}
	return err
}

// StartJoin starts the join loop for an intent, and cancels any earlier one.
func (ms *Members) StartJoin(in join.Intent) {
	ms.clearJoinAlerts("")
	ctx, cancel := context.WithCancel(context.Background())
	ms.mu.Lock()
	if ms.joinStop != nil {
		ms.joinStop()
	}
	ended := make(chan struct{})
	ms.joinStop, ms.joinEnded = cancel, ended
	ms.intent = in
	ms.progress = nil
	ms.answer.Store(nil)
	ms.mu.Unlock()
	ms.cl.Lifecycle.Running.Go("join", func(g context.Context) error {
		defer close(ended)
		defer context.AfterFunc(g, cancel)()
		defer cancel()
		ms.join(ctx, in)
		return nil
	})
}

// stopJoin ends the join loop, if there is one, and waits for it.
func (ms *Members) stopJoin() {
	ms.mu.Lock()
	stop, ended := ms.joinStop, ms.joinEnded
	ms.mu.Unlock()
	if stop != nil {
		stop()
		<-ended
	}
}

func (ms *Members) lastIntent() join.Intent {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.intent
}

func (ms *Members) setIntent(in join.Intent) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.intent = in
}

// clearJoinAlerts clears the alerts about failed attempts to join, except the one with the given name.
func (ms *Members) clearJoinAlerts(except string) {
	for _, c := range ms.cl.Alerts.Conditions() {
		if c.Subject == "join" && c.Name != except {
			ms.cl.Alerts.Clear(c.Name, c.Subject)
		}
	}
}

// NewJoiner returns a Joiner whose requests describe this node, with the role and the display name of in.
func (ms *Members) NewJoiner(in join.Intent) *join.Joiner {
	cl := ms.cl
	return &join.Joiner{
		Key: cl.Key,
		NewRequest: func() join.Request {
			name, host := cl.Record.Get().JoinNames(cl.Config) // a member that brings its users may have been renamed for that
			return join.Request{Node: cl.id(), Name: name, Host: host, Addresses: ms.configuredAddresses(),
				SoftwareVersion: cl.version,
				CommandLevel:    domain.Level, SealKey: cl.Key.SealKey(), BranchOnly: in.BranchOnly, DisplayName: in.DisplayName}
		},
		Now:       cl.Now,
		LookupSRV: ms.lookUpSRV, LookupHost: cl.Env.SearchResolver.LookupHost, Dial: ms.dialJoin,
		OnProgress: func(string) {}, OnFailure: func(*join.Failure) {},
		SaveAddresses: func(name string, addrs []string) {
			cl.Record.Update(func(r *record.Record) { r.JoinAddresses = map[string][]string{name: addrs} })
		},
		LoadAddresses: func(name string) []string { return cl.Record.Get().JoinAddresses[name] },
	}
}

func (ms *Members) join(ctx context.Context, in join.Intent) {
	cl := ms.cl
	j := ms.NewJoiner(in)
	enrollment, err := ms.prepareEnrollment(j, in)
	if err != nil {
		ms.ReportProgress(apitypes.FormatSentence(err.Error()))
		return
	}

	describe := j.NewRequest
	obstacle := ms.checkCanEncrypt()
	j.NewRequest = func() join.Request {
		request := describe()
		request.Encryption = in.Encryption
		request.CanEncrypt = obstacle == nil
		request.Enrollment = enrollment
		return request
	}
	j.OnProgress = ms.ReportProgress
	j.OnAnswer = func(a join.Answer) { ms.answer.Store(&a) }
	j.OnFailure = func(f *join.Failure) {
		if f.Code == join.CodeKeyTaken && ms.replaceTakenKey(in) {
			return
		}
		if f.Code == join.CodeEncrypt {
			obstacle = ms.encrypt(in, f.Server)
			if obstacle == nil {
				return
			}
		}
		if obstacle != nil && (f.Code == join.CodeEncrypt || f.Code == join.CodeCannotEncrypt) {
			f.NextStep = apitypes.FormatSentence(obstacle.Error())
		}
		ms.adviseOnNames(f)
		cl.Alerts.Set(alerts.Criticalf(f.Code, "join", "This office has not joined yet: %s", f.Text).WithNext("%s", f.NextStep))
		ms.ReportProgress(f.Error())
		ms.clearJoinAlerts(f.Code)
	}
	a, err := j.Run(ctx, in)
	if _, ok := errors.AsType[*join.Failure](err); ok {
		cl.Peers.SetPhase(mesh.Fresh) // an administrator must start the join again
	}
	if err != nil {
		return
	}
	if err := ms.commitEncryption(a); err != nil {
		cl.Lifecycle.Running.Fail(err) // the next start repeats the request
		return
	}
	err = cl.Record.Update(func(r *record.Record) {
		r.Member, r.Node, r.Intent, r.Peers, r.Domain = true, a.Node, join.Intent{}, a.Peers, a.Domain
		name, host := r.JoinNames(cl.Config) // a server that brings its users still runs under its former names
		r.SetNames(cl.Config, name, host)
		r.AdmittingKey = a.ServerKey.String()
	})
	if err != nil {
		ms.ReportProgress(apitypes.FormatSentence(err.Error()))
		return
	}
	ms.setIntent(join.Intent{})
	cl.saveHTTPSPorts(a.Peers)
	ms.clearJoinAlerts("")
	if a.Node != cl.id() {
		// The key was admitted earlier, and node.json has been lost since then.
		cl.Lifecycle.Running.Fail(fmt.Errorf("the mesh has this key registered to node %s; a restart with that node ID is required", a.Node))
		return
	}
	cl.Peers.setPeers(nil)
	cl.Elections.becomeMember()
}

// JoinProgress returns the latest steps of the current join.
func (ms *Members) JoinProgress() []string {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return slices.Clone(ms.progress)
}

// JoinAnswer returns the company's latest answer to the current join, or nil.
func (ms *Members) JoinAnswer() *apitypes.JoinAnswer {
	a := ms.answer.Load()
	if a == nil {
		return nil
	}
	return &apitypes.JoinAnswer{Code: a.Code, IsAnnounced: a.IsAnnounced,
		ClockOffsetSeconds: int64(a.ClockOffset.Seconds()), IsClockWrong: a.IsClockWrong()}
}

// ReportProgress adds a step to the join's progress, which the command, the log and the setup page show. It ignores a
// repeated line.
func (ms *Members) ReportProgress(line string) {
	ms.mu.Lock()
	seen := slices.Contains(ms.progress, line)
	if !seen {
		ms.progress = append(ms.progress, line)
		if len(ms.progress) > 50 {
			ms.progress = ms.progress[1:]
		}
	}
	ms.mu.Unlock()
	if !seen {
		ms.cl.logger("join").Info(line)
		ms.cl.Lifecycle.Changes.Send()
	}
}

func (ms *Members) lookUpSRV(ctx context.Context, name string) ([]string, error) {
	_, srvs, err := ms.cl.Env.SearchResolver.LookupSRV(ctx, "posthouse", "udp", name)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, s := range srvs {
		out = append(out, net.JoinHostPort(strings.TrimSuffix(s.Target, "."), fmt.Sprint(s.Port)))
	}
	return out, nil
}

func (ms *Members) dialJoin(ctx context.Context, addr string, https join.HTTPS, expect func(mesh.KeyHash) error) (*join.Session, error) {
	if addr == join.Incoming {
		return ms.awaitInvitation(ctx, expect)
	}
	a, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, fmt.Errorf("address %q: %w", addr, err)
	}
	c, err := ms.cl.Link.DialJoinOrTunnel(ctx, a, https.Host, https.Port, expect)
	if err != nil {
		return nil, err
	}
	return &join.Session{Conn: c, SetDeadline: c.SetDeadline, PeerKey: c.Key, Exporter: c.Exporter, KeepOpen: c.KeepOpen}, nil
}

// CancelJoin stops the attempts to join and discards the stored intent.
func (ms *Members) CancelJoin() error {
	cl := ms.cl
	if err := cl.Lifecycle.CheckStarted(); err != nil {
		return err
	}
	ms.stopJoin()
	ms.setIntent(join.Intent{})
	if cl.Record.Get().Member {
		return nil // the node was admitted just before the loop stopped
	}
	ms.clearJoinAlerts("")
	if err := cl.Record.Update(func(r *record.Record) { r.Intent = join.Intent{} }); err != nil {
		return err
	}
	cl.Peers.SetPhase(mesh.Fresh)
	if cl.cryptDir().IsPending() {
		return ms.discardEncryption(join.Intent{})
	}
	return nil
}
