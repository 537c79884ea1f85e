package theft

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/clientnames"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
)

const (
	marksAtOnce   = 16
	maxTheftBytes = 4 << 10 // the limit of a setting
	shortIDLength = 8       // hexadecimal digits
)

// theftKey holds the record of a theft as JSON.
var theftKey = setting.Key[string]{Name: "stolen.", Codec: setting.Text, Owner: setting.Machine, IsReserved: true,
	Label: setting.Label{Name: "theft report", IsSecondary: true, Sentences: map[string]string{"set": "%s was reported stolen"}}}

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(theftKey)

// record is the stored form of a theft.
type record struct {
	Version      int       `json:"version"` // always 1
	Since        time.Time `json:"since"`
	WasCandidate bool      `json:"lead,omitempty"` // a master candidate holds every user's password hash
	// IsPending means that the affected users have not been marked and the company's keys have not
	// been rotated yet.
	IsPending bool `json:"open,omitempty"`
	// Admins lists the administrators whose password hashes were on the stolen machine. It maps
	// each ID to the Admin.CredVersion at the time of the theft. If the record would be too large, the IDs are cut to shortIDLength.
	Admins map[string]uint64 `json:"admins,omitempty"`
	// Disk is stored because users and copies move after a theft. It is nil if an older version wrote the record.
	Disk *apitypes.DiskContents `json:"disk,omitempty"`
	// Index is the domain state's last applied command at the time of the report. It is 0 if an older version wrote the record.
	Index uint64 `json:"index,omitempty"`
	// IsRestored means that a new machine continues under the node's ID, with a new key; see restored.go.
	IsRestored bool `json:"restored,omitempty"`
}

// newRecord returns the record of a theft that is reported now.
func (s *Service) newRecord(exposed apitypes.TheftReport) record {
	t := record{Version: 1, Since: s.h.Company.Now().UTC().Truncate(time.Second), WasCandidate: exposed.WasCandidate, IsPending: true,
		Admins: map[string]uint64{}, Disk: &exposed.Disk}
	t.Index, _ = s.state.Applied()
	if t.WasCandidate {
		for _, a := range s.state.Admins() {
			t.Admins[a.ID.String()] = a.CredVersion
		}
	}
	return t
}

// hadPasswordOf reports whether the stolen machine had the hash of an administrator's current password.
func (t record) hadPasswordOf(a *domain.Admin) bool {
	id := a.ID.String()
	return a.CredVersion <= max(t.Admins[id], t.Admins[id[:shortIDLength]])
}

// encode returns the record as JSON. It shortens the record if that is necessary to fit into a value.
func (t *record) encode() ([]byte, error) {
	b, err := json.Marshal(t)
	if len(b) > maxTheftBytes && t.Disk != nil {
		brief := *t.Disk
		brief.Replicas, brief.Archives, brief.Backups = nil, nil, nil
		brief.IsIncomplete = true
		t.Disk = &brief
		b, err = json.Marshal(t)
	}
	if len(b) <= maxTheftBytes {
		return b, err
	}
	short := map[string]uint64{}
	for id, version := range t.Admins {
		id = id[:min(len(id), shortIDLength)]
		short[id] = max(short[id], version)
	}
	t.Admins = short
	return json.Marshal(t)
}

// lost returns the named office, and its theft if one was reported. A revoked machine can also be selected by its ID.
func (s *Service) lost(name string) (x *domain.Node, of record, err error) {
	if x, err = s.h.Company.NodeByName(name); err != nil {
		for _, n := range s.state.Nodes() {
			if n.Member() && n.ID.String() == name {
				n = s.stolenMachine(n)
			}
			if (strings.EqualFold(n.Name, name) || n.ID.String() == name) && !n.Member() && (x == nil || n.Removed > x.Removed) {
				x, err = n, nil
			}
		}
	}
	if err != nil {
		return nil, of, err
	}
	return x, s.theftOf(x), nil
}

func (s *Service) theftOf(x *domain.Node) (t record) {
	if unrecorded, ok := s.unrecorded.Load(x.ID); ok && !x.Member() {
		return unrecorded.(record)
	}
	return storedTheft(s.state, x)
}

// IsStolen reports whether a machine has been reported stolen, and has not joined again since. A candidate that was restored after
// a theft counts too, because the thief has the keys of its names.
func IsStolen(state *domain.Machine, x *domain.Node) bool {
	return !storedTheft(state, x).Since.IsZero() || x.Candidate() && readRecord(state, x.ID).IsRestored
}

// LastOfCandidate returns the index of the last command before the latest report of a stolen master candidate, or 0 if
// there is none. The thief may know, or have chosen, whatever was stored up to that command.
func LastOfCandidate(state *domain.Machine) (index uint64) {
	applied, _ := state.Applied()
	for _, text := range theftKey.All(state) {
		var t record
		err := json.Unmarshal([]byte(text), &t)
		if err == nil && t.WasCandidate && t.Index <= applied { // a forged index must not make every future key suspect
			index = max(index, t.Index, 1) // older versions store no index
		}
	}
	return index
}

func storedTheft(state *domain.Machine, x *domain.Node) record {
	t := readRecord(state, x.ID)
	isNewMachine := t.IsRestored && x.Removed != domain.TimeOf(t.Since)
	if x.Member() || isNewMachine { // a member has joined again with a new key
		return record{}
	}
	return t
}

// readRecord returns the zero value if there is none.
func readRecord(state *domain.Machine, id mesh.NodeID) (t record) {
	err := json.Unmarshal([]byte(theftKey.For(id.String()).Get(state)), &t)
	if err != nil || t.Version != 1 {
		return record{}
	}
	return t
}

// hadHashOf reports whether an office had the hash of a user's password.
func hadHashOf(x *domain.Node, wasCandidate bool, u *domain.User) bool {
	return accounts.IsPerson(u) && (wasCandidate || u.Home == x.ID || slices.Contains(u.Before, x.ID))
}

// TheftReport reports what is exposed if the named office's machine is stolen, and which steps
// remain to be taken. It handles the api.TheftReport operation.
func (s *Service) TheftReport(ctx context.Context, name string) (apitypes.TheftReport, error) {
	x, t, err := s.lost(name)
	if err != nil {
		return apitypes.TheftReport{}, err
	}

	out := s.exposure(x, t)
	if !t.Since.IsZero() {
		out.IsBackupKeyUnconfirmed = t.WasCandidate && s.d.IsBackupKeyUnconfirmed()
		out.Changes = s.recentChanges(ctx, x, t)
	}
	return out, nil
}

// exposure returns the part of a report that is about the machine's contents. It reads only the domain state.
func (s *Service) exposure(x *domain.Node, t record) apitypes.TheftReport {
	out := apitypes.TheftReport{Office: x.Name, Since: t.Since, WasCandidate: t.WasCandidate || x.Candidate(), Users: []string{}}
	if !x.Member() && t.Since.IsZero() {
		out.WasCandidate = true // a removal erases the role
	}
	if out.Disk = s.diskOf(x); t.Disk != nil {
		out.Disk = *t.Disk
	}
	for _, u := range s.state.Users() {
		if u.Home == x.ID && !t.IsRestored {
			out.Mailboxes++
		}
		if !hadHashOf(x, out.WasCandidate, u) || u.Disabled {
			continue
		}
		if from := s.d.Accounts.DirectoryName(u.ID); from != "" {
			if !slices.Contains(out.Directories, from) {
				out.Directories = append(out.Directories, from)
			}
		} else if known, err := strconv.ParseUint(accounts.StolenPasswordAttribute.Of(u), 10, 64); u.Verifier != nil &&
			(t.Since.IsZero() || t.IsPending || err == nil && u.CredVersion <= known) {
			out.Users = append(out.Users, u.Address)
		}
	}
	if t.Since.IsZero() || t.IsPending {
		out.CredentialResets = len(s.exposedAccounts(x, out.WasCandidate))
	}
	if out.WasCandidate {
		for _, a := range s.state.Admins() {
			if t.Since.IsZero() || t.hadPasswordOf(a) {
				out.Administrators = append(out.Administrators, a.Name)
			}
		}
	}
	for _, n := range clientnames.Key.Get(s.state) {
		hadKey := slices.ContainsFunc(n.Machines(s.state), func(machine *domain.Node) bool { return machine.ID == x.ID })
		if hadKey && !(n.IsRetired && x.Member()) {
			out.RetiredNames = append(out.RetiredNames, n.Host)
		}
	}
	out.Secrets = s.exposedSecrets(x, t, out.WasCandidate)
	s.addOlderFields(&out)
	return out
}

// confirmReport builds the confirmation for api.ReportStolen.
func (s *Service) confirmReport(ctx context.Context, name string) (apitypes.Confirmation, error) {
	now, err := s.TheftReport(ctx, name)
	if err != nil || !now.Since.IsZero() {
		return apitypes.Confirmation{}, err
	}
	if x, _, _ := s.lost(name); !x.Member() {
		q := apitypes.Confirmation{Lines: now.Describe()}.
			WithText("Office %s has already been removed. Its role is no longer known, so it is treated as a master candidate.", x.Name)
		return q.WithAction("Report the theft of the machine at the office %s", x.Name).
			WithSuccess("Access for %s has been revoked. The remaining steps are listed below.", x.Name), nil
	}
	q, err := api.RevokeNode.FetchConfirmation(ctx, s.d.APIClient(), name)
	if err != nil {
		return q, err
	}
	q.Lines = now.Describe()
	return q.WithAction("Revoke access for the machine at the office %s", now.Office).
		WithSuccess("Access for %s has been revoked. The remaining steps are listed below.", now.Office), nil
}

// ReportStolen records that the named office's machine was stolen and revokes the office's access.
// Automatic recovery steps, such as replacing the DKIM keys, then run in the background. They
// complete even if this call fails partway through. It handles the api.ReportStolen operation.
func (s *Service) ReportStolen(ctx context.Context, name string) (apitypes.TheftReport, error) {
	now, err := s.TheftReport(ctx, name)
	if err != nil || !now.Since.IsZero() {
		return now, err
	}
	x, _, err := s.lost(name)
	if err != nil {
		return now, err
	}
	if !x.Member() && !x.Revoked { // the key of a decommissioned office could join again
		if _, err := s.h.Company.Propose(ctx, &domain.RevokeNode{Node: x.ID}); err != nil {
			return now, err
		}
	}
	t := s.newRecord(now)
	err = s.noteTheft(ctx, x, &t) // it takes effect as soon as the office is no longer a member
	isUnrecorded := errors.Is(err, errSettingsFull)
	if err != nil && !isUnrecorded {
		return now, err
	}
	lacksKeys := t.WasCandidate && s.state.ValueCount() >= s.state.Limits().Values // new DKIM keys need a value too

	if x.Member() { // otherwise the name may be a replacement's
		if err := api.RevokeNode.Do(ctx, s.d.APIClient(), x.Name); err != nil {
			return now, errors.Join(err, s.noteTheft(context.WithoutCancel(ctx), x, nil))
		}
	}
	if isUnrecorded || lacksKeys {
		return now, settingsFullError(x.Name, isUnrecorded, lacksKeys)
	}
	return s.TheftReport(ctx, x.ID.String())
}

var errSettingsFull = errors.New("the settings have no room to record the theft")

// settingsFullError tells the administrator which steps after a revocation have to wait for room in the settings.
func settingsFullError(office string, isUnrecorded, lacksKeys bool) *apitypes.Error {
	e := apitypes.Errorf(apitypes.Unavailable, "stolen.full", "Access for %s has been revoked, but the settings are full.", office).
		WithNext("Remove two settings that are no longer needed, such as catch-all addresses or footers, before you restart this office. "+
			"Posthouse then completes the remaining steps. To list the affected users: posthouse office report-stolen %s", office)
	if isUnrecorded {
		e = e.WithText("%v The theft could not be recorded.", e.TextPhrase())
	}
	if lacksKeys {
		e = e.WithText("%v The DKIM keys could not be replaced.", e.TextPhrase())
	}
	return e
}

// noteTheft stores a theft, or removes it if t is nil. If the error is errSettingsFull, only this office knows of the theft.
func (s *Service) noteTheft(ctx context.Context, x *domain.Node, t *record) error {
	value := ""
	if t != nil {
		b, err := t.encode()
		if err != nil {
			return err
		}
		value = string(b)
	} else {
		s.unrecorded.Delete(x.ID)
	}
	result, err := s.h.Company.Propose(ctx, theftKey.For(x.ID.String()).Command(value))
	if _, isUnrecorded := s.unrecorded.Load(x.ID); err == nil {
		s.unrecorded.Delete(x.ID)
	} else if t != nil && (isUnrecorded || result.Code == domain.Limit) {
		s.unrecorded.Store(x.ID, *t)
	}
	if result.Code == domain.Limit {
		return errSettingsFull
	}
	return err
}

// closeTheft removes the app passwords and second factors that the office could read or add, marks the users who
// need a new password, replaces the keys that the office had, and records that this is done.
func (s *Service) closeTheft(ctx context.Context, x *domain.Node, t record) (err error) {
	if since, _ := s.reset.Load(x.ID); since != t.Since.Unix() {
		if err = s.removeExposedCredentials(ctx, x, t.WasCandidate); err == nil {
			err = s.markStolen(ctx, x, t.WasCandidate)
		}
		if err == nil {
			s.reset.Store(x.ID, t.Since.Unix())
		}
	}
	if err == nil && t.IsPending && t.WasCandidate {
		err = api.RotateDKIMKeys.Do(apitypes.WithActor(ctx, apitypes.Actor{Role: apitypes.CompanyAdmin}), s.d.APIClient(), api.None{})
	}
	if err != nil {
		return fmt.Errorf("follow up on theft of %s: %w", x.Name, err)
	}
	t.IsPending = false
	return s.noteTheft(ctx, x, &t)
}

// markStolen records for each affected user that the hash of the current password was stolen.
func (s *Service) markStolen(ctx context.Context, x *domain.Node, wasCandidate bool) error {
	var wg sync.WaitGroup
	var mu sync.Mutex
	var failed error
	turns := make(chan struct{}, marksAtOnce)
	for _, u := range s.state.Users() {
		if !hadHashOf(x, wasCandidate, u) || u.Verifier == nil {
			continue
		}
		turns <- struct{}{}
		wg.Go(func() {
			defer func() { <-turns }()
			mark := map[string]string{accounts.StolenPasswordAttribute.Name: strconv.FormatUint(u.CredVersion, 10)}
			accounts.MakeRoom(s.state, u, mark)
			err := panics.Catch(s.h.Log, "theft follow-up", func() error {
				_, err := s.h.Company.Propose(ctx, &domain.UpdateUser{User: u.ID, Attributes: mark})
				return err
			})
			if err != nil {
				mu.Lock()
				failed = err
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return failed
}

// conditions adds notices for each stolen office that had a credential, or the hash of a password, that is still in use.
func (s *Service) conditions(_ time.Time, add func(alerts.Condition)) {
	for of := range theftKey.All(s.state) {
		id, err := mesh.ParseNodeID(of)
		x, known := s.state.Node(id)
		if err != nil || !known {
			continue
		}
		x = s.stolenMachine(x)
		theft := s.theftOf(x)
		if theft.Since.IsZero() {
			continue
		}

		selector := cmp.Or(s.d.MachineOf(s.state, id), x.Name) // the name alone would select a replacement
		if theft.IsRestored {
			selector = id.String()
		}
		t := s.exposure(x, theft)
		if n := len(t.Users) + len(t.Administrators); n > 0 {
			add(alerts.Noticef(alerts.PasswordsExposed, selector, "%s a password that could be cracked by the thief of the machine at %s.",
				apitypes.Pluralize(n, "user has", "users have"), x.Name).
				WithNext("To list the affected users: posthouse office report-stolen %s", selector).WithSince(t.Since))
		}
		var steps []string
		for _, secret := range t.Secrets {
			if secret.IsPending {
				steps = append(steps, secret.Advice)
			}
		}
		if len(steps) > 0 {
			add(alerts.Noticef(alerts.CredentialsExposed, selector, "The stolen machine at %s has credentials that are still in use.", x.Name).
				WithNext("%v", strings.Join(steps, " ")).WithSince(t.Since))
		}
	}
}
