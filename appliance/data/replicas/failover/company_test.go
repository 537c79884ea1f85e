package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/replicas"
	"posthouse/appliance/mailflow/signing"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
	"posthouse/mesh/publish"
	"posthouse/transport/link"
)

// company is a set of offices that share one domain state and call each other in process. The first
// is the master. Their replicators report what the test sets.
type company struct {
	shared  *parttest.Company
	t       *testing.T
	ctx     context.Context
	state   *domain.Machine
	offices []*office

	isLineDown, isRestarting, hasTwin atomic.Bool

	mu          sync.Mutex
	refuse      func(domain.Body) error
	hasNoQuorum bool
	hasBackups  bool
}

type office struct {
	*company
	*Service
	node   *domain.Node
	double *parttest.Office

	// Guarded by company.mu.
	mailBytes, freeBytes int64
	outgoing             []replicas.Outgoing
	stored               []replicas.Stored
	prepareErr           error
	verification         replicas.Verification
	backups              apitypes.BackupVerification
	backup               apitypes.OfficeBackup
	waiting              apitypes.WaitingMail
	published            []byte
	outdated             map[mesh.NodeID][]byte // the reports that it has in place of the published ones
	hasMissedOutage      bool                   // all offices still seem connected to it
}

// withCompany runs f in virtual time. An office whose name starts with "shop" is branch-only.
func withCompany(t *testing.T, names string, f func(c *company)) {
	synctest.Test(t, func(t *testing.T) {
		ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "jana", Role: apitypes.CompanyAdmin})
		c := &company{t: t, ctx: ctx}
		for name := range strings.FieldsSeq(names) {
			c.admit(name)
		}
		status := api.Status.Handle(func(context.Context) (apitypes.Status, error) { return apitypes.Status{}, nil })
		for _, o := range c.offices {
			p := o.Part()
			p.Ops = append(p.Ops, status)
			o.double.Start(p)
		}
		f(c)
	})
}

func (c *company) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *company) admit(name string) {
	o := &office{company: c, freeBytes: 1 << 40}
	if c.shared == nil {
		o.double = parttest.NewOffice(c.t)
		o.double.Declare(accounts.Declared, replicas.Declared, signing.Declared)
		c.shared, c.state = o.double.Company, o.double.State
		c.shared.Apply(&domain.UpdateUser{User: c.shared.User("anna").ID, Address: new("jana@company.test")})
	} else {
		o.double = c.shared.AddOffice(name, !strings.HasPrefix(name, "shop"))
	}
	o.node, _ = c.state.Node(o.double.ID)
	h := o.double.Host()
	h.Company, h.Offices = refusingCompany{h.Company, c}, electingOffices{h.Offices, o}
	o.Service = New(h, Deps{Replicator: o, Publisher: func() Publisher { return o },
		HasBackups: func() (has bool) { c.with(func() { has = c.hasBackups }); return has },
		BackupStatus: func(context.Context) (b apitypes.OfficeBackup, err error) {
			c.with(func() { b = o.backup })
			return b, nil
		},
		Links: func() []link.PeerInfo {
			if c.isLineDown.Load() {
				return nil
			}
			return []link.PeerInfo{{Connected: true, MinRTT: 20 * time.Millisecond}}
		},
		LocalUse: func(context.Context, apitypes.LocalUseRequest) (apitypes.LocalUse, error) {
			return apitypes.LocalUse{Offices: []apitypes.OfficeLocalUse{{Office: "shop-online", RemoteUsers: 3}}}, nil
		},
		IsInternetDown: c.isLineDown.Load,
		IsRestarting:   func(mesh.NodeID) bool { return c.isRestarting.Load() },
		IsDiskHung:     func(mesh.NodeID) bool { return false },
		HasTwin:        func(*domain.Node) bool { return c.hasTwin.Load() },
		WaitingMail: func(context.Context) (w apitypes.WaitingMail, err error) {
			c.with(func() { w = o.waiting })
			return w, nil
		},
		DiskUsage: func(context.Context) (mail, free int64, err error) {
			c.with(func() { mail, free = o.mailBytes, o.freeBytes })
			return mail, free, nil
		},
		CanElect: func() (can bool) { c.with(func() { can = !c.hasNoQuorum }); return can },
		ConfirmPromotion: func(context.Context, apitypes.PromoteRequest) (apitypes.Confirmation, error) {
			return apitypes.Confirmation{Text: "Are they permanently lost?", RequiredInput: "all voters"}, nil
		},
		Promote: func(context.Context, apitypes.PromoteRequest) (apitypes.PromoteResult, error) {
			c.with(func() { c.hasNoQuorum = false })
			return apitypes.PromoteResult{Done: true}, nil
		},
		VerifyBackups: func(_ context.Context, v *backup.Verification, _ func(int, int)) error {
			c.with(func() { v.BackupVerification = o.backups })
			return nil
		}})
	c.offices = append(c.offices, o)
}

func (c *company) with(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *company) at(name string) *office {
	return c.offices[slices.IndexFunc(c.offices, func(o *office) bool { return o.node.Name == name })]
}

func (c *company) setOff(name string, isOff bool) { c.at(name).double.IsCutOff.Store(isOff) }

func (c *company) propose(b domain.Body) {
	c.t.Helper()
	c.shared.Apply(b)
}

// addUser creates a user, or a room if the name starts with "room".
func (c *company) addUser(name, home string) *domain.User {
	u := domain.User{ID: identity.NewID(), Mailbox: mesh.MailboxID(identity.NewID()), Address: name + "@company.test",
		Home: c.at(home).node.ID}
	if strings.HasPrefix(name, "room") {
		u.Attributes = map[string]string{"room.type": "room"}
	}
	c.propose(&domain.CreateUser{User: u})
	return c.user(&u)
}

func (c *company) user(u *domain.User) *domain.User {
	u, _ = c.state.UserOrDeleted(u.ID)
	return u
}

// replicate gives a user a complete replica of the given age.
func (c *company) replicate(u *domain.User, at string, age time.Duration) {
	c.with(func() {
		c.at(at).stored = append(c.at(at).stored, replicas.Stored{Mailbox: u.Mailbox, IsComplete: true, Age: age})
		home := c.offices[u.Home-1]
		home.outgoing = append(home.outgoing,
			replicas.Outgoing{Mailbox: u.Mailbox, Office: c.at(at).node.ID, State: replicas.Replicating, IsComplete: true, Lag: age})
	})
}

func (c *company) turnOn() {
	c.t.Helper()
	_, err := c.offices[0].change(c.ctx, apitypes.ReplicasChange{On: true})
	c.must(err)
}

// expectPlaces waits long enough for any placement, and compares it with "home>place …".
func (c *company) expectPlaces(want string) {
	c.t.Helper()
	time.Sleep(2 * maxRetryInterval)
	var got []string
	for _, o := range c.offices {
		if p := replicas.PlacementOf(c.state, o.node.ID); p.Office != 0 {
			got = append(got, o.node.Name+">"+c.state.NodeName(p.Office))
		}
	}
	if strings.Join(got, " ") != want {
		c.t.Fatalf("got the placement %q, want %q", got, want)
	}
}

func (c *company) expectHome(u *domain.User, want string) {
	c.t.Helper()
	if got := c.state.NodeName(c.user(u).Home); got != want {
		c.t.Errorf("%s is hosted at %s, want %s", u.Address, got, want)
	}
}

func (c *company) expectText(got any, parts ...string) {
	c.t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(got), part) {
			c.t.Errorf("%q is missing from: %v", part, got)
		}
	}
}

func (c *company) expectCode(err error, code string) {
	c.t.Helper()
	if e, ok := errors.AsType[*apitypes.Error](err); !ok || e.Code != code {
		c.t.Errorf("got the error %v, want the code %s", err, code)
	}
}

func (o *office) expectAlerts(want string) {
	o.t.Helper()
	var got []string
	o.conditions(time.Now(), func(c alerts.Condition) { got = append(got, c.Name) })
	if strings.Join(got, " ") != want {
		o.t.Errorf("%s has the alerts %q, want %q", o.node.Name, got, want)
	}
}

func (c *company) status(name string) apitypes.ReplicaStatus {
	c.t.Helper()
	list, err := c.offices[0].list(c.ctx)
	c.must(err)
	return list.Offices[slices.IndexFunc(list.Offices, func(s apitypes.ReplicaStatus) bool { return s.Office == name })]
}

// refusingCompany fails the proposals that company.refuse rejects. Its time zone is UTC.
type refusingCompany struct {
	part.Company
	c *company
}

func (refusingCompany) Now() time.Time { return time.Now().UTC() }

func (r refusingCompany) Propose(ctx context.Context, b domain.Body) (_ domain.Result, err error) {
	r.c.with(func() {
		if r.c.refuse != nil {
			err = r.c.refuse(b)
		}
	})
	if err != nil {
		return domain.Result{}, err
	}
	return r.Company.Propose(ctx, b)
}

// electingOffices has no master while the company has no quorum, and can be slow to notice an outage.
type electingOffices struct {
	part.Offices
	o *office
}

func (e electingOffices) IsReachable(id mesh.NodeID) (hasMissedOutage bool) {
	e.o.with(func() { hasMissedOutage = e.o.hasMissedOutage })
	return hasMissedOutage || e.Offices.IsReachable(id)
}

func (e electingOffices) Master() mesh.NodeID {
	if !e.o.CanElect() {
		return 0
	}
	return e.Offices.Master()
}

func (o *office) FirstCopy(int64) *apitypes.CopyProgress { return nil }

func (o *office) Outgoing() (all []replicas.Outgoing) {
	o.with(func() { all = slices.Clone(o.outgoing) })
	return all
}

func (o *office) Stored() (all []replicas.Stored) {
	o.with(func() { all = slices.Clone(o.stored) })
	return all
}

func (o *office) PrepareFailover(context.Context, mesh.MailboxID, uint64) (err error) {
	o.with(func() { err = o.prepareErr })
	return err
}

func (o *office) Verify(_ context.Context, v *replicas.Verification, _ func(done, total int)) error {
	o.with(func() { *v = o.verification })
	return nil
}

func (o *office) Discard(_ context.Context, m mesh.MailboxID) error {
	o.with(func() { o.stored = slices.DeleteFunc(o.stored, func(r replicas.Stored) bool { return r.Mailbox == m }) })
	return nil
}

func (o *office) Get(owner mesh.NodeID, _ string) (p publish.Piece, ok bool) {
	if owner != o.node.ID && !o.node.Candidate() { // see publishedReport
		return p, false
	}
	o.with(func() {
		p.Data = o.offices[owner-1].published
		if data, ok := o.outdated[owner]; ok {
			p.Data = data
		}
	})
	return p, p.Data != nil
}

func (o *office) Set(_ context.Context, _ string, data []byte) error {
	o.with(func() { o.published = data })
	return nil
}
