package migration

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/users/accounts"
	"posthouse/mailstore/imapfetch"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

var (
	// migrationKey holds a storedMigration as JSON.
	migrationKey = setting.Key[string]{Name: "oldserver.migration", Codec: setting.Text, Label: setting.Label{Name: "old mail server"}}
	// pausedKey holds the ID of the migration whose nightly runs are paused.
	pausedKey = setting.Key[string]{Name: "oldserver.paused", Codec: setting.Text,
		Label: setting.Label{Name: "nightly import", IsSecondary: true, Sentences: map[string]string{
			"*": "Paused the nightly imports", "none": "Resumed the nightly imports"}}}
	// passwordKey holds the master user's password for IMAP.
	passwordKey = setting.Secret{Name: "oldserver.password", Label: setting.Label{Name: "password for the old server"},
		AfterTheft: setting.Advice{Kind: apitypes.SecretOldServerPassword, Subject: passwordSubject,
			Text: "Change the master password on %s now, and enter the new one in Posthouse. It opens every mailbox there."}}
	// credentialKey holds a storedCredential as JSON: the application credential, or the master password with the calendar server that
	// it was entered for.
	credentialKey = setting.Secret{Name: "oldserver.credential", Label: setting.Label{Name: "password for the old server"},
		AfterTheft: setting.Advice{Kind: apitypes.SecretOldServerApplication, Subject: credentialSubject,
			Text: "Revoke the Microsoft 365 or Google credential for %s now, and enter a new one in Posthouse. It opens every mailbox there."}}

	// Only master candidates can change attributes and addresses, so a branch-only office cannot influence which account is
	// opened for its users.

	// loginAttribute holds a user name that differs from the derived one: the server's URL, a space and the name.
	loginAttribute = setting.Attribute{Name: "oldserver.login", Label: setting.Label{Name: "old server user name"}}
	// enrollmentAttribute records that an administrator has started the user's nightly import: the migration's ID, "on" or "off", and
	// the address that the user had then, separated by spaces. The user name is derived from that address, so it survives a rename.
	enrollmentAttribute = setting.Attribute{Name: "oldserver.import", Label: setting.Label{Name: "nightly import", Show: showEnrollment}}
)

// Declared lists what the package stores.
var Declared = setting.Declare(migrationKey, pausedKey, passwordKey, credentialKey, loginAttribute, enrollmentAttribute,
	acceptedItems, importReportRows)

// storedServer returns the server that the secrets belong to. A secret is reported even if its server cannot be decoded.
func storedServer(state *domain.Machine) (s apitypes.OldServer) {
	_ = json.Unmarshal([]byte(part.OldServerSetting.Get(state)), &s)
	return s
}

func passwordSubject(state *domain.Machine, _ setting.Secret) (server string, isInUse bool) {
	return storedServer(state).From, true
}

func credentialSubject(state *domain.Machine, _ setting.Secret) (server string, isInUse bool) {
	s := storedServer(state)
	return s.From, s.MasterAccount == "" // otherwise it is a copy of the master password
}

// showEnrollment returns the "on" or "off" in the text of enrollmentAttribute.
func showEnrollment(text string) string {
	_, rest, _ := strings.Cut(text, " ")
	return setting.FirstWord(rest)
}

// storedMigration holds the settings that part.OldServerSetting lacks. It counts only while it names the same server,
// because an older release may have replaced that value alone.
type storedMigration struct {
	ID              string   `json:"id"`
	From            string   `json:"from"`
	DAVURL          string   `json:"dav_url,omitempty"`
	DAVFingerprint  string   `json:"dav_fingerprint,omitempty"`
	IsDAVOff        bool     `json:"dav_off,omitempty"`
	Provider        string   `json:"provider,omitempty"`
	Application     string   `json:"application,omitempty"`
	SecretExpires   string   `json:"secret_expires,omitempty"`
	ExcludedFolders []string `json:"excluded_folders,omitempty"`
	// NeedsApplication outlasts Provider, which the cutover clears.
	NeedsApplication bool `json:"needs_application,omitempty"`
}

// storedCutover is the state of the cutover, and the candidate that conducts it.
type storedCutover struct {
	apitypes.Cutover
	Migration string `json:"migration"`
	Office    string `json:"office"` // node ID
}

// settings is a consistent view of the migration's settings.
type settings struct {
	apitypes.OldServer
	id       string // changes with the server and at the cutover, which ends all enrollments
	isPaused bool
	cutover  storedCutover
	// needsApplication is true if the server was saved as a provider's, which does not accept users' passwords.
	needsApplication bool
}

// readSettings decodes the settings. A value that cannot be decoded counts as absent.
func readSettings(state *domain.Machine) (s settings) {
	stored := setting.Snapshot(state)
	var base apitypes.OldServer
	if json.Unmarshal([]byte(part.OldServerSetting.Get(stored)), &base) != nil || base.From == "" {
		return s
	}
	s.OldServer = baseFields(base)
	var m storedMigration
	if json.Unmarshal([]byte(migrationKey.Get(stored)), &m) == nil && m.From == s.From {
		s.id, s.DAVURL, s.DAVFingerprint, s.IsDAVOff = m.ID, m.DAVURL, m.DAVFingerprint, m.IsDAVOff
		s.ExcludedFolders = m.ExcludedFolders
		if s.MasterAccount == "" && s.Fingerprint == "" {
			s.Provider, s.Application, s.needsApplication = m.Provider, m.Application, m.NeedsApplication || m.Provider != ""
		}
		if s.Provider == apitypes.ProviderMicrosoft {
			s.SecretExpires = m.SecretExpires
		}
	} else { // saved by an older version
		sum := sha256.Sum256([]byte(s.From))
		s.id = hex.EncodeToString(sum[:8])
	}
	s.isPaused = pausedKey.Get(stored) == s.id
	var c storedCutover
	if json.Unmarshal([]byte(part.CutoverSetting.Get(stored)), &c) == nil && c.Migration == s.id {
		s.cutover = c
	}
	return s
}

// baseFields returns the fields that every version stores under part.OldServerSetting.
func baseFields(s apitypes.OldServer) apitypes.OldServer {
	return apitypes.OldServer{From: s.From, Fingerprint: s.Fingerprint, MasterAccount: s.MasterAccount, UsesLocalPart: s.UsesLocalPart}
}

// saveCommand returns the command that stores a server and deletes all secrets. The caller adds those that are still needed.
func saveCommand(s apitypes.OldServer, id string, needsApplication bool) *domain.SetSettings {
	c := part.OldServerSetting.Removal()
	migrationKey.Remove(c.Values)
	passwordKey.Remove(c)
	credentialKey.Remove(c)
	if s.From != "" {
		part.OldServerSetting.MustPut(c.Values, encode(baseFields(s)))
		migrationKey.MustPut(c.Values, encode(storedMigration{ID: id, From: s.From, DAVURL: s.DAVURL, DAVFingerprint: s.DAVFingerprint,
			IsDAVOff: s.IsDAVOff, Provider: s.Provider, Application: s.Application, NeedsApplication: needsApplication,
			ExcludedFolders: s.ExcludedFolders, SecretExpires: s.SecretExpires}))
	}
	return c
}

// encode returns v as JSON. It is used only for this package's plain structs, which always encode.
func encode(v any) string {
	b, _ := json.Marshal(v)
	return string(b)
}

func (d *dependencies) settings() settings { return readSettings(d.Company.State()) }

// server returns the old server that an administrator has configured.
func (d *dependencies) server() apitypes.OldServer { return d.settings().OldServer }

// source returns the mailbox of an address on the old server, without a password.
func source(s apitypes.OldServer, address string) imapfetch.Source {
	login := address
	if s.UsesLocalPart {
		login, _, _ = strings.Cut(address, "@")
	}
	return imapfetch.Source{URL: s.From, Fingerprint: s.Fingerprint, Master: s.MasterAccount, Login: login}
}

// enrollment returns the address under which the user's nightly import was started, or "", and whether it is still on.
func (s settings) enrollment(u *domain.User) (address string, isOn bool) {
	rest, ok := strings.CutPrefix(enrollmentAttribute.Of(u), s.id+" ")
	if !ok || s.id == "" {
		return "", false
	}
	state, address, _ := strings.Cut(rest, " ")
	return address, state == "on"
}

// enrollmentValue returns the value of enrollmentAttribute that turns the user's nightly import on or off.
func (s settings) enrollmentValue(u *domain.User, isOn bool) string {
	address, _ := s.enrollment(u)
	state := "off"
	if isOn {
		state = "on"
	}
	return s.id + " " + state + " " + cmp.Or(address, u.Address)
}

// isNightly reports whether the user's import repeats every night.
func (s settings) isNightly(u *domain.User) bool {
	_, isOn := s.enrollment(u)
	return isOn && u.Deleted == 0 && s.OpensAllMailboxes()
}

// derivedLogin returns the user name that follows from the user's address.
func (s settings) derivedLogin(u *domain.User) string {
	address, _ := s.enrollment(u)
	return source(s.OldServer, cmp.Or(address, u.Address)).Login
}

// login returns the user's name on the old server.
func (s settings) login(u *domain.User) string {
	if login, ok := strings.CutPrefix(loginAttribute.Of(u), s.From+" "); ok {
		return login
	}
	return s.derivedLogin(u)
}

// isLoginGuessed reports whether the user's name on the old server is only a part of the address, and no import was started with it.
func (s settings) isLoginGuessed(u *domain.User) bool {
	address, _ := s.enrollment(u)
	return s.UsesLocalPart && address == "" && s.login(u) == s.derivedLogin(u)
}

// request returns the request for a user's import with the stored credentials, which it does not include.
func (s settings) request(u *domain.User) apitypes.ImportRequest {
	return apitypes.ImportRequest{User: u.Address, From: s.From, Fingerprint: s.Fingerprint, MasterAccount: s.MasterAccount, Login: s.login(u)}
}

// nightlyUsers returns the users of an office, or with 0 of all offices, whose import repeats every night.
func (s settings) nightlyUsers(state *domain.Machine, office mesh.NodeID) []*domain.User {
	if !s.OpensAllMailboxes() {
		return nil
	}
	return slices.DeleteFunc(state.Users(), func(u *domain.User) bool { return office != 0 && u.Home != office || !s.isNightly(u) })
}

// usersAt returns the users and shared mailboxes of an office, or with 0 of all offices, sorted by address. Rooms are left out:
// their bookings come with the organizers' calendars.
func usersAt(state *domain.Machine, office mesh.NodeID) (out []*domain.User) {
	for _, u := range state.Users() {
		if _, isRoom := accounts.RoomOf(u); !isRoom && !accounts.IsList(u) && u.Deleted == 0 && (office == 0 || u.Home == office) {
			out = append(out, u)
		}
	}
	slices.SortFunc(out, func(a, b *domain.User) int { return strings.Compare(a.Address, b.Address) })
	return out
}

// isCandidate reports whether an office may hold the company's secrets.
func isCandidate(state *domain.Machine, office mesh.NodeID) bool {
	n, ok := state.Node(office)
	return ok && n.Candidate()
}

func (d *dependencies) findUser(address string) (*domain.User, error) {
	u, ok := d.Company.State().Login(address)
	if !ok {
		return nil, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", address)
	}
	return u, nil
}

// HasNightlyImport reports whether a user's import repeats every night, even if the imports are paused.
func HasNightlyImport(state *domain.Machine, u *domain.User) bool {
	return enrollmentAttribute.Of(u) != "" && readSettings(state).isNightly(u)
}

// ServerHosts returns the host names that imports connect to, in lowercase. It returns none after the cutover.
func ServerHosts(state *domain.Machine) (hosts []string) {
	s := readSettings(state)
	if s.cutover.State == apitypes.CutoverDone {
		return nil
	}
	for _, address := range []string{s.From, s.DAVURL} {
		if host := mesh.DomainKey(hostOf(address)); host != "" {
			hosts = append(hosts, host)
		}
	}
	return slices.Compact(hosts)
}
