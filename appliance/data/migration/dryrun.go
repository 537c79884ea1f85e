package migration

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/laststatus"
	"posthouse/mailstore/davclient"
	"posthouse/mailstore/davfetch"
	"posthouse/mailstore/imapfetch"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
)

const (
	// maxDryRunLeftOut is how many items a dry run lists for each user, because one response holds all users.
	maxDryRunLeftOut = 20
	// maxStoredLeftOut is how many items the stored result lists for all users together.
	maxStoredLeftOut = 1000
	// diskOverheadPercent is the allowance for the indexes of imported mail.
	diskOverheadPercent = 10
)

// dryRuns examines accounts on the old server. It needs no local mailbox, so the candidate that is asked examines all users itself.
type dryRuns struct {
	d       dependencies
	vault   *vault
	pending chan *dryRun

	mu     sync.Mutex
	latest *dryRun
}

// dryRun is one dry run.
type dryRun struct {
	settings settings
	users    []selection
	space    map[string]apitypes.ImportSpace // by office
	canceled context.Context
	cancel   context.CancelFunc

	result apitypes.ImportDryRun // guarded by dryRuns.mu; Users is in the order of users
}

// storedDryRun is the result of a finished dry run.
type storedDryRun struct {
	From   string                `json:"from"` // the old server
	Result apitypes.ImportDryRun `json:"result"`
}

const dryRunKey laststatus.Key[*storedDryRun] = "import.dry-run"

// stored returns the form in which the result outlasts a restart. The caller holds dryRuns.mu.
func (x *dryRun) stored() *storedDryRun {
	result := x.result
	result.Users = slices.Clone(result.Users)

	room := maxStoredLeftOut
	for i := range result.Users {
		u := &result.Users[i]
		listed := min(len(u.LeftOut), room)
		u.Omitted += len(u.LeftOut) - listed
		u.LeftOut = u.LeftOut[:listed]
		room -= listed
	}
	return &storedDryRun{From: x.settings.From, Result: result}
}

// startDryRun implements api.StartImportDryRun.
func (o *Importer) startDryRun(ctx context.Context, r apitypes.StartImportsRequest) (out apitypes.StartImportsResult, err error) {
	x := &dryRun{settings: o.d.settings(), space: map[string]apitypes.ImportSpace{}}
	if x.users, out.Failed, err = o.selectUsers(x.settings, r); err != nil || len(x.users) == 0 {
		return out, err
	}
	// An office that does not respond is reported with unknown free space.
	_, err = api.CallAll(ctx, o.d.Offices, api.OfficeTimeout, api.OfficeImportSpace.Call, o.runner.space,
		func(office string, s apitypes.ImportSpace) { x.space[office] = s })
	if err != nil {
		return out, err
	}
	slices.SortFunc(x.users, func(a, b selection) int { return strings.Compare(a.user.Address, b.user.Address) })
	x.result = apitypes.ImportDryRun{Running: true, Started: o.d.Now()}
	for i := range x.users {
		u := &x.users[i]
		u.login = cmp.Or(u.login, x.settings.login(u.user))
		x.result.Users = append(x.result.Users, apitypes.ImportDryRunUser{User: u.user.Address, Login: u.login,
			Progress: apitypes.Progress{Running: true, Step: "waiting for other users to be checked"}})
	}
	dr := o.dryRuns
	dr.mu.Lock()
	defer dr.mu.Unlock()
	if dr.latest != nil && dr.latest.result.Running {
		return out, apitypes.Errorf(apitypes.Conflict, "import.dry-run", "A dry run is already in progress.")
	}
	x.canceled, x.cancel = context.WithCancel(context.Background())
	dr.latest = x
	dryRunKey.Set(dr.d.LastStatus, nil)
	dr.pending <- x // has room, because the previous one has ended
	out.Users = len(x.users)
	return out, nil
}

// space implements api.OfficeImportSpace.
func (r *runner) space(context.Context) (out apitypes.ImportSpace, err error) {
	if err := r.d.Lifecycle.CheckStarted(); err != nil {
		return out, err
	}
	if out.FreeBytes, err = r.d.freeBytes(); err != nil {
		return out, err
	}
	out.Mailboxes = map[string]apitypes.ImportMailboxSpace{}
	s := r.d.settings()
	for _, u := range usersAt(r.d.Company.State(), r.d.Offices.Self()) {
		box, err := r.d.Store.Mail().Mailbox(u.Mailbox)
		if err != nil {
			continue // it has not arrived yet
		}
		report, err := r.d.readReport(u.Mailbox, s.From, s.login(u))
		if err != nil {
			return out, err
		}
		_, used := box.Usage()
		out.Mailboxes[u.Mailbox.String()] = apitypes.ImportMailboxSpace{UsedBytes: used, ImportedMessages: report.Mail.Imported.Messages}
	}
	return out, nil
}

// run performs the dry runs until ctx ends.
func (dr *dryRuns) run(ctx context.Context) error {
	for {
		select {
		case x := <-dr.pending:
			dr.perform(ctx, x)
		case <-ctx.Done():
			return nil
		}
	}
}

func (dr *dryRuns) stop() {
	dr.mu.Lock()
	defer dr.mu.Unlock()
	if dr.latest != nil {
		dr.latest.cancel()
	}
}

func (dr *dryRuns) perform(ctx context.Context, x *dryRun) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(x.canceled, cancel)()
	next := make(chan int)
	var workers sync.WaitGroup
	for range maxActive {
		workers.Go(func() {
			for i := range next {
				dr.examine(ctx, x, i)
			}
		})
	}
	for i := range x.users {
		next <- i
	}
	close(next)
	workers.Wait()
	dr.mu.Lock()
	defer dr.mu.Unlock()
	x.result.Running, x.users = false, nil // drops the passwords
	dryRunKey.Set(dr.d.LastStatus, x.stored())
}

// examine examines the i-th user and adds the findings to the result.
func (dr *dryRuns) examine(ctx context.Context, x *dryRun, i int) {
	u := x.users[i]
	found := apitypes.ImportDryRunUser{User: u.user.Address, Login: u.login}
	err := ctx.Err()
	if err == nil {
		err = panics.Catch(dr.d.Log, "import dry run", func() error {
			return dr.survey(ctx, x.settings, u, &found, func(step string) {
				dr.mu.Lock()
				defer dr.mu.Unlock()
				x.result.Users[i].Step = step
			})
		})
	}
	switch {
	case err != nil && ctx.Err() != nil:
		found.Error, found.Reason = "The dry run was stopped.", apitypes.ImportCanceled
	case err != nil:
		found.Error, found.Reason = apitypes.FormatSentence(err.Error()), classify(err)
	}
	if n := len(found.LeftOut) - maxDryRunLeftOut; n > 0 {
		found.LeftOut, found.Omitted = slices.Clone(found.LeftOut[:maxDryRunLeftOut]), found.Omitted+n
	}
	state := dr.d.Company.State()
	office := state.NodeName(u.user.Home)
	space, isKnown := x.space[office]
	if !isKnown {
		space.FreeBytes = -1
	}
	var needed int64
	needed, found.QuotaShortfall = estimate(state, u.user, found.ImportCounts, space.Mailboxes[u.user.Mailbox.String()])

	dr.mu.Lock()
	defer dr.mu.Unlock()
	r := &x.result
	r.Users[i] = found
	r.Finished++
	r.Total.Add(found.ImportCounts)
	at, ok := slices.BinarySearchFunc(r.Offices, office, func(o apitypes.ImportDryRunOffice, name string) int {
		return strings.Compare(o.Office, name)
	})
	if !ok {
		r.Offices = slices.Insert(r.Offices, at, apitypes.ImportDryRunOffice{Office: office, FreeBytes: space.FreeBytes})
	}
	o := &r.Offices[at]
	o.NeededBytes += needed
	o.IsShort = isKnown && o.NeededBytes+o.NeededBytes*diskOverheadPercent/100 > o.FreeBytes
}

// estimate returns the size of the mail that a user has not imported yet, and by how much it exceeds the quota. It assumes that
// the imported messages have the average size.
func estimate(state *domain.Machine, u *domain.User, found apitypes.ImportCounts,
	here apitypes.ImportMailboxSpace) (needed, shortfall int64) {
	if missing := found.Messages - max(here.ImportedMessages, 0); missing > 0 {
		needed = int64(float64(found.Bytes) * float64(missing) / float64(found.Messages))
	}
	if quota := cmp.Or(u.Quota, state.Settings().Quota); quota > 0 && needed > 0 {
		shortfall = max(here.UsedBytes+needed-quota, 0)
	}
	return needed, shortfall
}

// survey counts what one account holds.
func (dr *dryRuns) survey(ctx context.Context, s settings, u selection, found *apitypes.ImportDryRunUser,
	setStep func(string)) (err error) {
	a := dr.d.enteredAccount(s.OldServer,
		apitypes.ImportRequest{From: s.From, Fingerprint: s.Fingerprint, Login: u.login, Password: u.password})
	if u.password == "" {
		if a, err = dr.vault.account(s, u.login); err != nil {
			return err
		}
	}
	a.restrict(s.OldServer)
	a.mail.Waiting = func(w imapfetch.Wait) {
		if w.Until.IsZero() {
			setStep("counting messages")
		} else {
			setStep("waiting for the old server: " + w.Reason)
		}
	}
	setStep("counting messages")
	mail, err := dr.d.fetcher().Survey(ctx, a.mail)
	var notes davfetch.Inventory
	if err == nil {
		notes, err = dr.d.surveyNotes(ctx, a.mail, &mail.LeftOut)
	}
	found.ImportCounts = apitypes.ImportCounts{Messages: mail.Messages, Bytes: mail.Bytes, Notes: notes.Counts.Notes}
	found.LeftOut = append(mailLeftOut(mail.LeftOut), davLeftOut(notes.LeftOut)...)
	found.Omitted = mail.Omitted + notes.MoreLeftOut

	if dr.d.useItemFolders(ctx, &a, mail.LeftOut); err != nil || a.openDAV == nil {
		return err
	}
	setStep("reading calendars and contacts")
	remote, err := a.openDAV(func(time.Time) {})
	if err != nil {
		return err
	}
	defer closeItemFolders(remote)
	inventory, err := davfetch.Survey(ctx, remote)
	if a.readsItemFolders && err == nil {
		mail.LeftOut, inventory.LeftOut = withoutOverlap(mail.LeftOut, inventory.LeftOut, hasItems)
		found.LeftOut = append(mailLeftOut(mail.LeftOut), davLeftOut(notes.LeftOut)...)
	}
	if errors.Is(err, davclient.ErrNoAccount) {
		found.LeftOut = slices.Insert(found.LeftOut, 0, apitypes.ImportLeftOut{Reason: noDAVAccountNote(u.login), IsPermanent: true})
		return nil
	}
	found.Add(davCounts(inventory.Counts))
	found.LeftOut, found.Omitted = append(found.LeftOut, davLeftOut(inventory.LeftOut)...), found.Omitted+inventory.MoreLeftOut
	return err
}

// result implements api.OfficeImportDryRun.
func (dr *dryRuns) result(context.Context) (out apitypes.ImportDryRun, err error) {
	from := dr.d.settings().From
	dr.mu.Lock()
	defer dr.mu.Unlock()
	if dr.latest != nil && dr.latest.settings.From == from {
		out = dr.latest.result
	} else if stored := dryRunKey.Get(dr.d.LastStatus); stored != nil && stored.From == from {
		out = stored.Result
	}
	out.Users = append([]apitypes.ImportDryRunUser{}, out.Users...)
	out.Offices = append([]apitypes.ImportDryRunOffice{}, out.Offices...)
	return out, nil
}

// latestDryRun implements api.ImportDryRun.
func (o *Importer) latestDryRun(ctx context.Context) (out apitypes.ImportDryRun, err error) {
	if err := o.d.Company.CheckCanAdminister(); err != nil {
		return out, err
	}
	out, _ = o.dryRuns.result(ctx)
	var mu sync.Mutex
	others := map[string]bool{}
	for _, n := range o.runner.candidates() {
		others[n.Name] = true
	}
	unreachable := o.d.Offices.CallOthers(ctx, api.OfficeTimeout, func(ctx context.Context, office string, c *api.Client) error {
		if !others[office] {
			return nil
		}
		r, err := api.OfficeImportDryRun.Call(ctx, c)
		mu.Lock()
		defer mu.Unlock()
		if err == nil && r.Started.After(out.Started) {
			out = r
		}
		return err
	})
	out.Unreachable = slices.DeleteFunc(unreachable, func(office string) bool { return !others[office] })
	return out, nil
}
