// Package screen implements the pages of posthouse-screen: the first setup, the status and the menu of the VM image.
//
// It decides nothing about the company: the node's API does. Package system changes the machine, and package form renders
// the pages. Only the status and the connection check are shown without the password, and they name no user.
package screen

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"posthouse/appliance/admin/screen/form"
	"posthouse/appliance/admin/screen/system"
	"posthouse/appliance/cluster/unattended"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

const (
	// lockAfter is the time without a key after which the password is needed again.
	lockAfter = 10 * time.Minute
	// workLimit allows for a stop and a start of the node.
	workLimit = 3 * time.Minute
	// pollInterval is the pause between readings of the facts.
	pollInterval = 5 * time.Second
)

// Machine is the operating system. *system.System implements and documents it.
type Machine interface {
	Node() *api.Client
	IsConfigured() bool
	SettingsDisk() system.SettingsDisk
	ResetSetup(context.Context) error
	UnlockDisk(key string) error

	Cards(context.Context) ([]system.Card, error)
	TryNetwork(ctx context.Context, card string, n unattended.Network) error
	KeepNetwork(ctx context.Context, card string, n unattended.Network) error
	UndoNetwork(context.Context) error
	ProbeNeighbor(ctx context.Context, card, address string) bool
	ProbeDNS(card, server string) (responds, knowsInternet bool)
	FindBlockedName(ctx context.Context, card, server string) string

	Locale() system.Locale
	SetLanguage(ctx context.Context, language, keyboard string) error
	Zones(context.Context) ([]string, error)
	SetTime(ctx context.Context, zone, server string, now time.Time) error

	HasPassword() bool
	HasResetDisk() bool
	SetPassword(ctx context.Context, password string) error
	CheckPassword(ctx context.Context, password string) (bool, error)
	SSH(context.Context) system.SSH
	AddSSHKey(ctx context.Context, key string) error
	TurnOffSSH(context.Context) error
	Shell(greeting string) error
	Restart(context.Context) error
	ShutDown(context.Context) error
}

// terminal is the part of *form.Terminal that the pages use.
type terminal interface {
	Go(work, done func())
	Suspend(run func())
}

// screen is the state of one console. Only the terminal's goroutine changes it.
type screen struct {
	*i18n.Language
	ctx      context.Context
	machine  Machine
	terminal terminal
	product  string

	facts facts
	// changes counts the finished actions, so that facts from before an action cannot replace those from after it.
	changes   int
	isPolling bool
	nextPoll  time.Time
	// lastResponse is when the node last responded, or else when the screen started.
	lastResponse time.Time
	line         lineCheck

	page func() form.Page
	// onTick lets the page leave by itself. It may be nil.
	onTick     func()
	isUnlocked bool
	// progress describes the action that is running, or is "".
	progress string
	problem  string
	// wrongInput is the field that problem is about, or nil.
	wrongInput *string
	// step is the number of the setup's step, or 0 outside the setup.
	step int
	join joinAnswers
	// recoveryKey is what has been typed at a locked office.
	recoveryKey string
}

// Run shows the screen in the process's terminal until ctx is done.
func Run(ctx context.Context, machine Machine, version string) error {
	t := form.NewTerminal()
	return t.Run(ctx, newScreen(ctx, machine, t, version))
}

func newScreen(ctx context.Context, machine Machine, t terminal, version string) *screen {
	release, _, _ := strings.Cut(version, "~")
	s := &screen{ctx: ctx, machine: machine, terminal: t, product: strings.TrimSpace("Posthouse " + release)}
	s.facts = readFacts(ctx, machine)
	s.lastResponse = time.Now()
	s.showHome()
	return s
}

func (s *screen) useStoredLanguage() {
	s.Language = cmp.Or(i18n.ByCode(s.facts.locale.Language), i18n.All[0])
}

// Page implements form.Model.
func (s *screen) Page() form.Page {
	p := s.page()
	if s.problem != "" {
		p.Rows = append(p.Rows, form.Row{}, problem(s.problem))
		p.WrongInput = s.wrongInput
	}
	if p.Hint == "" {
		p.Hint = s.T("Tab or arrows: move and change    Enter: continue    Esc: back")
	}
	if s.step > 0 && s.isUnlocked {
		p.Hint += "    " + s.T("F2: menu")
		p.OnF2 = s.showMenu
	}
	if s.progress != "" {
		p = form.Page{Title: p.Title, Rows: []form.Row{pending(s.progress)}}
	}
	p.Product = s.product
	p.Corner = time.Now().In(s.facts.zone).Format("15:04 MST")
	if s.step > 0 {
		p.Corner = s.T("Step %d of %d", s.step, setupSteps)
	}
	return p
}

// Tick implements form.Model.
func (s *screen) Tick(idle time.Duration) {
	if s.progress != "" {
		return
	}
	s.poll()
	if s.facts.isRunning || s.facts.diskLock != nil {
		s.lastResponse = time.Now()
	}
	isSetUpElsewhere := s.step > 0 && !s.isUnlocked && !s.facts.isUntouched()
	switch {
	case idle >= lockAfter && (s.isUnlocked || s.step == 0), isSetUpElsewhere:
		s.showHome()
	case s.onTick != nil:
		s.onTick()
	}
}

func (s *screen) poll() {
	if s.isPolling || time.Now().Before(s.nextPoll) {
		return
	}
	s.isPolling = true
	changes := s.changes
	var latest facts
	s.terminal.Go(func() { latest = readFacts(s.ctx, s.machine) }, func() {
		s.isPolling = false
		s.nextPoll = time.Now().Add(pollInterval)
		if changes == s.changes {
			s.facts = latest
		}
	})
}

// show replaces the page. page is called for each rendering.
func (s *screen) show(page func() form.Page) {
	s.page = page
	s.onTick = nil
	s.problem = ""
	s.wrongInput = nil
}

// work runs an action in the background and shows progress instead of the page. It then calls next, or shows the page
// again with the error. The action may read the screen and the page's values, which no key can change meanwhile.
func (s *screen) work(progress string, action func(context.Context) error, next func()) {
	s.progress = progress
	s.problem = ""
	var err error
	var latest facts
	s.terminal.Go(func() {
		ctx, cancel := context.WithTimeout(s.ctx, workLimit)
		defer cancel()
		err = action(ctx)
		latest = readFacts(s.ctx, s.machine)
	}, func() {
		s.progress = ""
		s.facts = latest
		s.changes++
		if err != nil {
			s.showError(err)
			return
		}
		next()
	})
}

// refusal is an error whose text is already translated.
type refusal string

func (r refusal) Error() string { return string(r) }

// fieldError is an error about the value of a text field.
type fieldError struct {
	input *string
	error
}

func (e fieldError) Unwrap() error { return e.error }

// refuseField returns an error about a text field. text is already translated.
func refuseField(input *string, text string) error { return fieldError{input, refusal(text)} }

// showError adds an error to the page, and moves the cursor to its field if it has one.
func (s *screen) showError(err error) {
	field, _ := errors.AsType[fieldError](err)
	s.wrongInput = field.input
	s.problem = s.explain(err)
}

func (s *screen) explain(err error) string {
	if e, ok := errors.AsType[*apitypes.Error](err); ok {
		return s.advise(e.Code, e.TextPhrase(), e.NextPhrase())
	}
	if r, ok := errors.AsType[refusal](err); ok {
		return string(r)
	}
	if errors.Is(err, api.ErrNoResponse) {
		return s.T("Posthouse is not responding. Try again in a minute.")
	}
	return s.T("The action failed: %s", err.Error())
}

// dialog returns a page whose first button and Esc key call back.
func (s *screen) dialog(title string, rows []form.Row, back func(), buttons ...form.Button) form.Page {
	return form.Page{Title: title, Rows: rows, OnEscape: back, Buttons: append([]form.Button{button(s.T("Back"), back)}, buttons...)}
}

// submit returns the default button of a page that serves both the setup and the menu.
func (s *screen) submit(action func()) form.Button {
	if s.step > 0 {
		return button(s.T("Continue"), action)
	}
	return button(s.T("Save"), action)
}

func button(label string, action func()) form.Button {
	return form.Button{Label: label, OnPress: action}
}
func passed(text string) form.Row  { return form.Row{Mark: form.OK, Text: text} }
func problem(text string) form.Row { return form.Row{Mark: form.Problem, Text: text} }
func pending(text string) form.Row { return form.Row{Mark: form.Pending, Text: text} }
