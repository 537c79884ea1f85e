// Package ldapsync syncs users and groups from the company's LDAP directories, such as Active
// Directory, and checks users' passwords against the directory. The master runs the sync (sync.go),
// and each office authenticates against its nearest directory server. The node serves the package's
// operations through the API and calls the package when a user signs in.
//
// Directory entries are interpreted by mesh/directory, and the LDAP client is
// mesh/directory/ldapdir.
package ldapsync

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/appliance/core/trustedca"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/passwords"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/directory"
	"posthouse/mesh/directory/ldapdir"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
)

const (
	renamedFor   = 24 * time.Hour // how long a user's previous DN is still tried
	compareEvery = 5 * time.Minute
	readLimit    = 4 * time.Minute
)

var (
	// sourceKey holds a source as JSON. The suffix is the directory's name. With ".ca" after the name, it holds the directory's CA.
	// The office IDs are in source.Homes and source.Offices.
	sourceKey = setting.Key[string]{Name: "directory.", Codec: setting.Text, Owner: "directory or its CA", HoldsOfficeIDs: true,
		Label: setting.Label{Name: "directories"}}
	// bindPassword holds a directory's bind password. The suffix is the directory's name.
	bindPassword = setting.Secret{Name: "directory.", Owner: "directory", Label: setting.Label{Name: "directories"},
		AfterTheft: setting.Advice{Kind: apitypes.SecretDirectory,
			Text: "Change the bind password of the directory %s, both in the directory and in Posthouse."}}
	// EntryAttribute holds the directory's name, a slash, and the ID of the user's entry.
	EntryAttribute = setting.Attribute{Name: "directory.entry", Label: setting.Label{Name: "LDAP entry", IsSecondary: true}}
	// dnAttribute holds the DN of the user's entry.
	dnAttribute = setting.Attribute{Name: "directory.dn",
		Label: setting.Label{Name: "LDAP entry", IsSecondary: true, Show: setting.WholeText}}
	// beforeAttribute holds seconds since 1970, a space, and the DN until then.
	beforeAttribute = setting.Attribute{Name: "directory.dn.before", Label: setting.Label{Name: "LDAP entry", IsSecondary: true}}
	// loginAttribute holds the user's sign-in name in the directory.
	loginAttribute = setting.Attribute{Name: "directory.login",
		Label: setting.Label{Name: "LDAP entry", IsSecondary: true, Show: setting.WholeText}}
	// offAttribute holds why the directory disabled sign-in.
	offAttribute = setting.Attribute{Name: "directory.off",
		Label: setting.Label{Name: "LDAP entry", IsSecondary: true, Show: setting.WholeText}}
	// formerAttribute lists the addresses that the directory no longer has, separated by spaces.
	formerAttribute = setting.Attribute{Name: "directory.former", Label: setting.Label{Name: "LDAP entry", IsSecondary: true}}
)

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(sourceKey, bindPassword, EntryAttribute, dnAttribute, beforeAttribute, loginAttribute, offAttribute,
	formerAttribute)

// source is a directory as stored in the settings.
type source struct {
	name string

	URL    string               `json:"url"`
	BaseDN string               `json:"base"`
	BindDN string               `json:"bind,omitempty"`
	Filter string               `json:"filter,omitempty"`
	Homes  []directory.HomeRule `json:"homes,omitempty"` // offices are given as node IDs
	// Offices holds the server URL for each office that uses its own directory servers, keyed by
	// node ID.
	Offices map[string]string `json:"offices,omitempty"`
}

// Accounts provides the defaults for new users. Package accounts implements it.
type Accounts interface {
	// OfficeDefaults returns the quota in bytes and the group addresses for new users at an office.
	OfficeDefaults(home mesh.NodeID) (quota int64, groups []string)
	// JoinDefaultGroups adds a new user to the default groups of the user's home office.
	JoinDefaultGroups(context.Context, *domain.User) error
}

// Deps holds what Directories needs from other features.
type Deps struct {
	Accounts Accounts
	// PasswordChecker caches the passwords that a directory has recently accepted.
	PasswordChecker *passwords.Checker
	// LoginLog receives the sign-ins that a directory denies.
	LoginLog *slog.Logger
}

// Directories manages the company's LDAP directories on one node. It is safe for concurrent use.
type Directories struct {
	h       part.Host
	deps    Deps
	state   *domain.Machine
	client  ldapdir.Client
	outside *passwords.DirectoryChecker
	running sync.Mutex // one comparison at a time
	// replicas records which entries each server has returned, by directory name. running guards it.
	replicas map[string]*directory.Replicas
}

// New returns the manager of the company's LDAP directories for this node. It starts no goroutines.
func New(h part.Host, d Deps) *Directories {
	return &Directories{h: h, deps: d, state: h.Company.State(), client: ldapdir.Client{Dial: h.Env.Dial},
		replicas: map[string]*directory.Replicas{},
		outside: passwords.NewDirectoryChecker(d.PasswordChecker, func() passwords.VerifierStore { return keptRows{h.Store.Rows()} },
			func(p string) (string, error) { return passwords.NewVerifier(p, h.Env.Random) }, h.Now)}
}

// Part returns the operations and the periodic sync to register with the node.
func (d *Directories) Part() part.Part {
	return part.Part{
		Name: "directories",
		Ops: []api.Route{
			api.Directories.Handle(func(ctx context.Context) ([]apitypes.Directory, error) { return d.List(ctx), nil }),
			api.CreateDirectory.Handle(atSyncer(d, api.CreateDirectory, d.create)),
			api.ChangeDirectory.Handle(d.change),
			api.SyncDirectory.Handle(atSyncer(d, api.SyncDirectory, d.sync)), api.DeleteDirectory.HandleWithConfirmation(d.deleting,
				api.NoResult(d.delete)),
			api.DirectoryServers.Handle(d.servers), api.TestDirectory.Handle(d.test),
		},
		Tasks:      []task.Task{{Name: "directory sync", Step: task.Every(compareEvery, d.syncAll)}},
		Conditions: d.warnOfExpiry,
	}
}

// warnOfExpiry reports, at the master, the directories whose CA is about to expire.
func (d *Directories) warnOfExpiry(now time.Time, add func(alerts.Condition)) {
	for _, s := range d.sources() {
		ca := sourceKey.For(s.name + ".ca").Get(d.state)
		date, isDue := trustedca.Expiry(ca, now)
		if isDue && d.h.Offices.Master() == d.h.Offices.Self() {
			add(alerts.Warningf(alerts.DirectoryCAExpiring, s.name, "The CA certificate of the directory %s has the expiry date %s.", s.name, date).
				WithNext("Save the renewed certificate in its settings."))
		}
	}
}

// sources returns the company's directories, by name.
func (d *Directories) sources() (out []source) {
	for name, text := range sourceKey.All(d.state) {
		s := source{name: name}
		if strings.Contains(name, ".") || json.Unmarshal([]byte(text), &s) != nil {
			continue
		}
		out = append(out, s)
	}
	return out
}

// source returns the named directory. The name may be "" if there is only one.
func (d *Directories) source(name string) (source, error) {
	all := d.sources()
	if name == "" && len(all) == 1 {
		return all[0], nil
	}
	for _, s := range all {
		if strings.EqualFold(s.name, name) {
			return s, nil
		}
	}
	if name == "" && len(all) > 1 {
		return source{}, apitypes.Errorf(apitypes.Usage, "directory.which", "More than one directory is configured. Specify which one to use.")
	}
	return source{}, &apitypes.Error{Kind: apitypes.NotFound, Code: "directory.unknown",
		Text: strings.TrimRight("There is no directory "+name, " ") + ".", NextStep: "See posthouse directory list."}
}

// server returns the servers that this office uses for a directory.
func (d *Directories) server(s *source) ldapdir.Server {
	return ldapdir.Server{URL: cmp.Or(s.Offices[d.h.Offices.Self().String()], s.URL),
		Authority: []byte(sourceKey.For(s.name + ".ca").Get(d.state))}
}

// of returns the name of a user's directory. It returns false if there is none or it was deleted.
func (d *Directories) of(u *domain.User) (name string, ok bool) {
	if name, _, ok = strings.Cut(EntryAttribute.Of(u), "/"); ok {
		ok = sourceKey.For(name).IsStored(d.state)
	}
	return name, ok
}

// Manages reports whether a user comes from one of the company's LDAP directories.
func (d *Directories) Manages(u *domain.User) bool { _, ok := d.of(u); return ok }

// UserByLogin returns the user with the given sign-in name, which is either an email address or a
// directory account name such as "novakova" or "COMPANY\novakova".
func (d *Directories) UserByLogin(name string) (*domain.User, bool) {
	if u, ok := d.state.Login(name); ok || strings.Contains(name, "@") || len(d.sources()) == 0 {
		return u, ok
	}
	name = name[strings.LastIndexByte(name, '\\')+1:]
	var found *domain.User
	for _, u := range d.state.Users() {
		if d.Manages(u) && name != "" && strings.EqualFold(loginAttribute.Of(u), name) {
			if found != nil { // in two directories
				return nil, false
			}
			found = u
		}
	}
	return found, found != nil
}

// SourceOf describes the directory, if any, that a user or group comes from. The result has an
// empty Name if the user or group was created in Posthouse.
func (d *Directories) SourceOf(id mesh.ID) (x accounts.Source) {
	if u, ok := d.state.User(id); ok {
		if name, ok := d.of(u); ok {
			off := offAttribute.Of(u)
			return accounts.Source{Name: name, IsDisabled: off != "", IsRemoved: off == directory.OffGone, FormerAliases: former(u)}
		}
		return x
	}
	for _, s := range d.sources() {
		if fromDirectory(s.name, id) {
			x.Name = s.name
		}
	}
	return x
}

// former returns those aliases of a user that the directory no longer has.
func former(u *domain.User) []string {
	return slices.DeleteFunc(strings.Fields(formerAttribute.Of(u)), func(a string) bool { return !slices.Contains(u.Aliases, a) })
}

// before returns a user's recent previous DN, which a lagging server still uses, unless another user has it now.
func (d *Directories) before(u *domain.User) string {
	since, dn, _ := strings.Cut(beforeAttribute.Of(u), " ")
	seconds, err := strconv.ParseInt(since, 10, 64)
	if err != nil || d.h.Now().Sub(time.Unix(seconds, 0)) > renamedFor {
		return ""
	}
	has := func(x *domain.User) bool { return x.ID != u.ID && strings.EqualFold(dnAttribute.Of(x), dn) }
	if slices.ContainsFunc(d.state.Users(), has) {
		return ""
	}
	return dn
}

// CheckPassword checks a user's password against this office's directory server. A correct password is cached
// under cred. The error is passwords.ErrDirectoryUnavailable if neither the directory nor the cache can answer.
// It is a passwords.Restriction if the directory gives a reason for denying the sign-in.
func (d *Directories) CheckPassword(ctx context.Context, u *domain.User, cred passwords.Credential, password string) (bool, error) {
	if d.isRelay() {
		return false, passwords.ErrDirectoryUnavailable // the user's home checks it
	}
	name, _ := d.of(u)
	s, err := d.source(name)
	if err != nil {
		return false, nil // it was deleted this moment
	}
	_, entry, _ := strings.Cut(EntryAttribute.Of(u), "/")
	who := ldapdir.Account{ID: entry, DN: dnAttribute.Of(u), Former: d.before(u)}
	account := passwords.Account{Name: who.DN, RecentlyRenamed: who.Former != "", IsHome: u.Home == d.h.Offices.Self()}
	return d.outside.Check(ctx, cred, account, password, func(ctx context.Context) (passwords.BindResult, error) {
		a, err := d.client.CheckPassword(ctx, d.server(&s), who, password)
		d.report(s.name, err)
		if restriction, ok := restrictions[a]; ok {
			d.deps.LoginLog.Info("directory restricts sign-in", "user", u.Address, "directory", s.name, "err", restriction)
			return passwords.BindDenied, restriction
		}
		if a == ldapdir.Refused {
			d.deps.LoginLog.Warn("directory denies sign-in regardless of the password", "user", u.Address, "directory", s.name)
		}
		return map[ldapdir.Answer]passwords.BindResult{ldapdir.Right: passwords.BindOK, ldapdir.Wrong: passwords.BindWrongPassword,
			ldapdir.Refused: passwords.BindDenied}[a], err
	})
}

// restrictions maps the directory's answers that are reported to the user.
var restrictions = map[ldapdir.Answer]passwords.Restriction{
	ldapdir.PasswordMustChange: passwords.PasswordMustChange,
	ldapdir.PasswordExpired:    passwords.PasswordExpired,
	ldapdir.AccountExpired:     passwords.AccountExpired,
	ldapdir.AccountDisabled:    passwords.AccountDisabled,
	ldapdir.AccountLocked:      passwords.AccountLocked,
	ldapdir.OutsideHours:       passwords.OutsideHours,
	ldapdir.ComputerNotAllowed: passwords.ComputerNotAllowed,
}

// report sets or clears the alert about an unreachable directory.
func (d *Directories) report(name string, err error) {
	if errors.Is(err, context.Canceled) {
		return
	}
	if err == nil {
		d.h.Alerts.Clear(alerts.DirectoryUnavailable, name)
		return
	}
	f := faultOf(err)
	d.h.Alerts.Set(alerts.Warningf(alerts.DirectoryUnavailable, name,
		"Users from directory %s are signing in with the passwords last cached at this office: %s", name, lower(f.Text)).
		WithNext("%s", f.NextStep))
}

// endAlertsOfRemoved ends this office's alerts about directories that have been removed, at whichever office.
func (d *Directories) endAlertsOfRemoved() {
	exists := func(name string) bool {
		return slices.ContainsFunc(d.sources(), func(s source) bool { return s.name == name })
	}
	names := []string{alerts.DirectoryUnavailable, alerts.DirectorySyncFailed, alerts.DirectoryRemovalsPending, alerts.DirectoryRightMissing}
	for _, name := range names {
		d.h.Alerts.ClearUnless(name, exists)
	}
}

// lower converts the first letter to lowercase, so that a sentence can continue another.
func lower(s string) string { return strings.ToLower(s[:1]) + s[1:] }

// faultOf converts a directory's failure to a user-facing error.
func faultOf(err error) *apitypes.Error {
	var f *ldapdir.Fault
	if !errors.As(err, &f) {
		return &apitypes.Error{Kind: apitypes.Unavailable, Code: "directory.broken", Text: apitypes.FormatSentence(err.Error())}
	}
	kind := apitypes.Usage
	if f.Code == ldapdir.Timeout || f.Code == ldapdir.Unreachable || f.Code == ldapdir.Broken {
		kind = apitypes.Unavailable
	}
	return &apitypes.Error{Kind: kind, Code: "directory." + f.Code, Text: f.Text, NextStep: f.Next}
}

// syncAll syncs every directory at the syncer. At other offices, it checks whether their directory servers respond. It
// only logs failures, because directories have their own alerts.
func (d *Directories) syncAll(ctx context.Context) error {
	d.endAlertsOfRemoved()
	for _, s := range d.sources() {
		x := d.syncer()
		if d.isRelay() {
			if x == nil && d.h.Offices.Master() == d.h.Offices.Self() {
				e := errNoSyncer()
				d.h.Alerts.Set(alerts.Warningf(alerts.DirectoryUnavailable, s.name, "%v", e.TextPhrase()).WithNext("%v", e.NextPhrase()))
			} else {
				d.report(s.name, nil)
			}
			continue
		}
		if x == nil || x.ID != d.h.Offices.Self() {
			d.report(s.name, d.client.Reach(ctx, d.server(&s)))
			continue
		}
		r, err := d.sync(ctx, apitypes.DirectorySync{Name: s.name})
		if err != nil && ctx.Err() == nil {
			d.h.Log.Warn("directory sync failed", "directory", s.name, "err", err)
		}
		if len(r.Changes) > 0 {
			d.h.Log.Info("synced changes from directory", "directory", s.name, "changes", len(r.Changes), "failed", len(r.Failed))
		}
	}
	if err := d.outside.Expire(ctx); err != nil && ctx.Err() == nil {
		d.h.Log.Warn("cannot remove expired cached passwords", "err", err)
	}
	return nil
}

// servers handles api.DirectoryServers.
func (d *Directories) servers(ctx context.Context) ([]apitypes.DirectoryServer, error) {
	ctx, cancel := context.WithTimeout(ctx, api.OfficeTimeout-time.Second)
	defer cancel()
	out := []apitypes.DirectoryServer{}
	if d.isRelay() {
		return out, nil
	}
	for _, s := range d.sources() {
		all := d.server(&s).Each()
		faults := make([]error, len(all))
		var wg sync.WaitGroup
		for i, one := range all {
			wg.Go(func() {
				faults[i] = panics.Catch(d.h.Log, "directory check", func() error { return d.client.Reach(ctx, one) })
			})
		}
		wg.Wait()
		var away error
		for i, one := range all {
			x := apitypes.DirectoryServer{Directory: s.name, Office: d.h.Offices.Name(), URL: one.URL}
			if faults[i] != nil {
				x.Problem, away = faultOf(faults[i]).Text, cmp.Or(away, faults[i])
			}
			out = append(out, x)
		}
		if slices.Contains(faults, nil) {
			away = nil // one is enough
		}
		d.report(s.name, away)
	}
	return out, nil
}

// test handles api.TestDirectory.
func (d *Directories) test(ctx context.Context, name string) ([]apitypes.DirectoryServer, error) {
	s, err := d.source(name)
	if err != nil {
		return nil, err
	}
	var out []apitypes.DirectoryServer
	add := func(_ string, xs []apitypes.DirectoryServer) {
		for _, x := range xs {
			if x.Directory == s.name {
				out = append(out, x)
			}
		}
	}
	if d.h.Company.CheckCanAdminister() != nil {
		xs, err := d.servers(ctx)
		add("", xs)
		return out, err
	}
	silent, err := api.CallAll(ctx, d.h.Offices, api.OfficeTimeout, api.DirectoryServers.Call, d.servers, add)
	for _, office := range silent {
		out = append(out, apitypes.DirectoryServer{Directory: s.name, Office: office, Problem: "The office is not responding."})
	}
	slices.SortFunc(out, func(a, b apitypes.DirectoryServer) int { return strings.Compare(a.Office, b.Office) })
	return out, err
}

// keptRows implements passwords.VerifierStore.
type keptRows struct{ *rows.Store }

// Put implements passwords.VerifierStore: it stores value under key, or deletes the key if value is nil.
func (k keptRows) Put(ctx context.Context, key string, value []byte) error {
	return k.Update(ctx, key, func(t *rows.Tx) error {
		if value == nil {
			t.Delete(key)
		} else {
			t.Put(key, value)
		}
		return nil
	})
}
