package screen

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/admin/screen/system"
	"posthouse/appliance/cluster/unattended"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/cryptdir"
	"posthouse/appliance/core/i18n"
)

const (
	router   = "192.0.2.1"
	password = "correct horse"
)

// fakeMachine has no DHCP server. Its company expects the office plzen.
type fakeMachine struct {
	password                   string
	hasResetDisk, isConfigured bool
	disk                       system.SettingsDisk
	locale                     system.Locale
	network, trial             *unattended.Network
	ssh                        system.SSH
	status                     *apitypes.Status // nil while the node is down
	answer                     apitypes.JoinAnswer
	companyZone                string
	isInternetDown             bool
	blockedName                string
	actions                    []string
	recoveryKey                string // set while the office is locked
}

func (m *fakeMachine) record(action string) error {
	m.actions = append(m.actions, action)
	return nil
}

func (m *fakeMachine) IsConfigured() bool                                { return m.isConfigured }
func (m *fakeMachine) SettingsDisk() system.SettingsDisk                 { return m.disk }
func (m *fakeMachine) Locale() system.Locale                             { return m.locale }
func (m *fakeMachine) HasPassword() bool                                 { return m.password != "" }
func (m *fakeMachine) HasResetDisk() bool                                { return m.hasResetDisk }
func (m *fakeMachine) SSH(context.Context) system.SSH                    { return m.ssh }
func (m *fakeMachine) TurnOffSSH(context.Context) error                  { return m.record("SSH off") }
func (m *fakeMachine) Shell(string) error                                { return m.record("shell") }
func (m *fakeMachine) Restart(context.Context) error                     { return m.record("restart") }
func (m *fakeMachine) ShutDown(context.Context) error                    { return m.record("shut down") }
func (m *fakeMachine) Zones(context.Context) ([]string, error)           { return []string{"Etc/UTC"}, nil }
func (m *fakeMachine) ProbeNeighbor(_ context.Context, _, a string) bool { return a == router }
func (m *fakeMachine) ProbeDNS(_, a string) (bool, bool)                 { return a == router, !m.isInternetDown }

func (m *fakeMachine) FindBlockedName(context.Context, string, string) string { return m.blockedName }

func (m *fakeMachine) CheckPassword(_ context.Context, typed string) (bool, error) {
	return typed == m.password, nil
}

func (m *fakeMachine) SetPassword(_ context.Context, password string) error {
	m.password = password
	return nil
}

func (m *fakeMachine) AddSSHKey(context.Context, string) error {
	m.ssh = system.SSH{IsInstalled: true, IsRunning: true, Keys: []string{"SHA256:user"}, HostKeys: []string{"SHA256:host"}}
	return nil
}

func (m *fakeMachine) SetLanguage(_ context.Context, language, keyboard string) error {
	m.locale.Language = language
	m.locale.Keyboard = keyboard
	return nil
}

func (m *fakeMachine) SetTime(_ context.Context, zone, server string, now time.Time) error {
	return m.record(zone + " " + server + " " + now.Format(time.RFC3339))
}

func (m *fakeMachine) Cards(context.Context) ([]system.Card, error) {
	n := *cmp.Or(m.trial, m.network, &unattended.Network{})
	return []system.Card{{Name: "ens18", MAC: "52:54:00:3a:91:07", HasCable: true, Current: n, Fixed: n}}, nil
}

func (m *fakeMachine) TryNetwork(_ context.Context, _ string, n unattended.Network) error {
	if err := n.Check(); err != nil {
		return err
	}
	m.trial = &n
	return nil
}

func (m *fakeMachine) KeepNetwork(ctx context.Context, _ string, n unattended.Network) error {
	m.network = &n
	return m.UndoNetwork(ctx)
}

func (m *fakeMachine) UndoNetwork(context.Context) error {
	m.trial = nil
	return nil
}

func (m *fakeMachine) ResetSetup(context.Context) error {
	m.isConfigured = true
	m.status = &apitypes.Status{Code: "X", State: "fresh", Host: "posthouse", SetupURL: "https://posthouse/", SetupCode: "SECR-ET12"}
	return nil
}

func (m *fakeMachine) serve() {
	m.isConfigured = true
	m.status = &apitypes.Status{Code: "X", State: "serving", Node: "plzen", Host: "plzen.company.test", Domain: "company.test"}
	m.status.Health.Level = "ok"
	m.status.UptimeSeconds = 3600
}

func (m *fakeMachine) join(_ context.Context, r apitypes.JoinRequest) error {
	m.status = &apitypes.Status{Code: "X", State: "joining", Node: r.Name, JoinAnswer: &m.answer,
		Conditions: []alerts.Condition{{Name: "join.pending", Subject: "join"}}}
	if r.Name == "plzen" {
		m.serve()
	}
	return nil
}

func (m *fakeMachine) UnlockDisk(key string) error {
	if key != m.recoveryKey {
		_, err := cryptdir.ParseKey(key)
		return err
	}
	m.recoveryKey = ""
	return nil
}

func (m *fakeMachine) Node() *api.Client {
	if m.recoveryKey != "" {
		return api.NewInProcessClient(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { api.WriteError(w, cryptdir.ErrLocked) }))
	}
	if m.status == nil {
		return api.NewDialClient("", func(context.Context) (net.Conn, error) { return nil, net.ErrClosed })
	}
	handler := api.Handler([]api.Route{
		api.Status.Handle(func(context.Context) (apitypes.Status, error) { return *m.status, nil }),
		api.Settings.Handle(func(context.Context) (apitypes.Settings, error) {
			return apitypes.Settings{TimeZone: m.companyZone}, nil
		}),
		api.Join.Handle(api.NoResult(m.join)),
		api.OfficeHealth.Handle(func(context.Context, string) (apitypes.OfficeHealth, error) {
			return apitypes.OfficeHealth{Diagnosis: "plzen is online.", TotalDiskBytes: 1 << 35}, nil
		}),
		api.ProbeJoinAddress.Handle(func(_ context.Context, name string) (e apitypes.JoinEndpoint, err error) {
			if name != "hq.company.test" {
				return e, apitypes.Errorf(apitypes.Unavailable, "join.unreachable", "%s is not responding.", name).WithNext("posthouse doctor")
			}
			return apitypes.JoinEndpoint{Address: "203.0.113.7:44337"}, nil
		}),
	}, nil)
	return api.NewInProcessClient(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		root := apitypes.Actor{Name: apitypes.LocalActor, Role: apitypes.CompanyAdmin}
		handler.ServeHTTP(w, r.WithContext(apitypes.WithActor(r.Context(), root)))
	}))
}

// user operates one console. Its methods take English texts, and translate them.
type user struct {
	*screen
	t *testing.T
}

type immediateTerminal struct{}

func (immediateTerminal) Suspend(run func()) { run() }

func (immediateTerminal) Go(work, done func()) {
	work()
	done()
}

func newUser(t *testing.T, m *fakeMachine) user {
	return user{newScreen(t.Context(), m, immediateTerminal{}, "1.4~1"), t}
}

// inEachLanguage runs a test on a new machine, in virtual time.
func inEachLanguage(t *testing.T, test func(*testing.T, *fakeMachine)) {
	for _, language := range i18n.All {
		t.Run(language.Code, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				test(t, &fakeMachine{locale: system.Locale{Language: language.Code, Keyboard: "us"}, ssh: system.SSH{IsInstalled: true}})
			})
		})
	}
}

// read returns the page's text, and checks that it fits the terminal.
func (u user) read() string {
	u.t.Helper()
	page := u.Page()
	text := page.Title + " " + page.Corner
	for _, row := range page.Rows {
		text += fmt.Sprintf("\n%s%s %s", row.Mark, row.Label, row.Text)
	}
	if !page.Fits() {
		u.t.Errorf("the page does not fit:\n%s\n%v\n%s", text, page.Buttons, page.Hint)
	}
	return text
}

func (u user) sees(text string, args ...any) {
	u.t.Helper()
	if page := u.read(); !strings.Contains(page, u.T(text, args...)) {
		u.t.Fatalf("%q is missing from:\n%s", u.T(text, args...), page)
	}
}

func (u user) doesNotSee(text string) {
	u.t.Helper()
	if page := u.read(); strings.Contains(page, u.T(text)) {
		u.t.Fatalf("%q is in:\n%s", text, page)
	}
}

// chooses presses a button or a menu item, or selects an option.
func (u user) chooses(label string) {
	u.t.Helper()
	text := u.read()
	page := u.Page()
	for _, row := range page.Rows {
		if i := slices.Index(row.Options, u.T(label)); i >= 0 {
			row.OnSelect(i)
			return
		}
		page.Buttons = append(page.Buttons, button(row.Text, row.OnPress))
	}
	for _, b := range page.Buttons {
		if b.Label == u.T(label) && b.OnPress != nil {
			b.OnPress()
			return
		}
	}
	u.t.Fatalf("%q is missing from:\n%s", label, text)
}

// enters fills in the first fields, and presses the default button.
func (u user) enters(values ...string) {
	u.t.Helper()
	u.read()
	page := u.Page()
	for _, row := range page.Rows {
		if row.Input != nil && len(values) > 0 {
			*row.Input = values[0]
			values = values[1:]
		}
	}
	page.Buttons[len(page.Buttons)-1].OnPress()
}

func (u user) waits(d time.Duration) {
	time.Sleep(d)
	u.Tick(d)
}
