// Package filtering checks mail for spam and viruses at the office where it enters the mesh,
// monitors rspamd and ClamAV, and trains rspamd with the messages that users move into or out of
// Junk. The rspamd protocol is implemented by transport/filter. The node passes the Filter to
// transport/intake.
package filtering

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/officelevel"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/appliance/mailflow/routing"
	"posthouse/mailstore"
	"posthouse/mailstore/recent"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/filter"
)

// probeEvery is how often rspamd and ClamAV are tested, and therefore how long a virus may pass after ClamAV has failed.
const probeEvery = time.Minute

// automaticLevel is the domain.Level from which offices filter if the setting "check" is "auto".
const automaticLevel = 9

var (
	// checkOption is "yes" if rspamd scans mail, or "auto" if it does so at the offices that have it. Release 1.6 reads "auto" as "no".
	checkOption = setting.Key[string]{Name: "filter.check", Codec: setting.Text,
		Label: setting.Label{Name: "filter", Sentences: map[string]string{
			"yes": "Turned on spam and virus filtering", "no": "Turned off spam and virus filtering",
			"none": "Turned off spam and virus filtering", "auto": "Turned on spam and virus filtering at the offices that have rspamd"}}}
	// whenDownOption is "defer" or "pass", for the time when rspamd is not responding.
	whenDownOption = setting.Key[string]{Name: "filter.when-down", Codec: setting.Text,
		Label: setting.Label{Name: "action for filter outages", Sentences: map[string]string{
			"defer": "Incoming mail is now deferred while the filter is not responding",
			"pass":  "Incoming mail is now accepted unchecked while the filter is not responding"}}}
	// spamOption is "refuse" or "quarantine", for definite spam.
	spamOption = setting.Key[string]{Name: "filter.spam", Codec: setting.Text,
		Label: setting.Label{Name: "action for definite spam", Sentences: map[string]string{
			"refuse": "Definite spam is now rejected", "quarantine": "Definite spam is now quarantined"}}}
	// allowOption lists the networks whose mail is scanned only for viruses.
	allowOption = setting.Key[string]{Name: "filter.allow", Codec: setting.Text,
		Label: setting.Label{Name: "networks exempt from spam filtering"}}
	// blockOption lists the networks whose mail is rejected.
	blockOption = setting.Key[string]{Name: "filter.block", Codec: setting.Text,
		Label: setting.Label{Name: "networks whose mail is rejected"}}
	// attachmentsOption lists the blocked attachment types.
	attachmentsOption = setting.Key[string]{Name: "filter.attachments", Codec: setting.Text,
		Label: setting.Label{Name: "blocked attachment types", Sentences: map[string]string{
			"*": "These attachment types are now blocked: %s", "none": "All attachment types are now accepted"}}}
	// hourlyOption limits the external recipients per user and hour.
	hourlyOption = setting.Key[string]{Name: "filter.hourly", Codec: setting.Text,
		Label: setting.Label{Name: "hourly limit for external recipients"}}
	// branchHourlyOption limits the external recipients per branch-only office and hour.
	branchHourlyOption = setting.Key[string]{Name: "filter.branch-hourly", Codec: setting.Text,
		Label: setting.Label{Name: "hourly limit for branch-only offices"}}
	// zipOption is "yes" if zip files are searched for blocked attachment types.
	zipOption = setting.Key[string]{Name: "filter.inspect-zip", Codec: setting.Text,
		Label: setting.Label{Name: "zip file inspection", Sentences: map[string]string{
			"yes": "Turned on the inspection of zip files", "none": "Turned off the inspection of zip files"}}}
	// encryptedOption is "deliver" or "quarantine", for encrypted archives.
	encryptedOption = setting.Key[string]{Name: "filter.encrypted-archives", Codec: setting.Text,
		Label: setting.Label{Name: "action for encrypted archives", Sentences: map[string]string{
			"quarantine": "Encrypted archive attachments are now quarantined", "none": "Encrypted archive attachments are now delivered"}}}
	// junkScoreOption holds the score from which mail goes to Junk.
	junkScoreOption = setting.Key[string]{Name: "filter.junk-score", Codec: setting.Text,
		Label: setting.Label{Name: "spam threshold for the Junk folder"}}
	// spamScoreOption holds the score from which mail is definite spam.
	spamScoreOption = setting.Key[string]{Name: "filter.spam-score", Codec: setting.Text,
		Label: setting.Label{Name: "score for definite spam"}}
	// senderLists holds the allowed and blocked senders. Package filter formats the pieces, which have no brackets.
	senderLists = setting.Key[string]{Name: filter.SendersKey, Codec: setting.Text, Pieces: setting.Numbered(filter.SenderValues),
		Label: setting.Label{Name: "sender lists", IsSecondary: true}}
)

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(checkOption, whenDownOption, spamOption, allowOption, blockOption, attachmentsOption, hourlyOption,
	branchHourlyOption, zipOption, encryptedOption, junkScoreOption, spamScoreOption, senderLists)

// PutDefaults adds the filter's settings of a new company to values.
func PutDefaults(values map[string]string, r apitypes.InitRequest) {
	spamOption.MustPut(values, "quarantine")
	if !slices.Contains(r.Decline, apitypes.ProtectFilter) {
		checkOption.MustPut(values, "auto")
	}
}

// Deps holds what a Filter needs from other features.
type Deps struct {
	// CountExternal returns the number of external addresses that would receive a message.
	CountExternal func(env *transport.Envelope, rcpts []transport.Recipient) int
	// IsNotSpam is filter.Deps.IsNotSpam.
	IsNotSpam func(env *transport.Envelope, rcpts []transport.Recipient, body transport.Body) (bool, error)
	// TreatClaim and IsLearning are as in filter.Deps.
	TreatClaim func(filter.Claim) filter.Treatment
	IsLearning func() bool
	// LookupTXT also finds the company's own records if an internal DNS zone hides them.
	LookupTXT func(ctx context.Context, name string) ([]string, error)
	// ImportHosts returns the servers from which a migration imports.
	ImportHosts func(*domain.Machine) []string
	// OnReject is called for each message that the filter rejects.
	OnReject func(env *transport.Envelope, rcpts []transport.Recipient, body transport.Body, reason *transport.Fault)
	// TrainRemote asks another office to train its spam filter with a message. That office passes body to
	// Filter.HandleTraining, which describes the format.
	TrainRemote func(ctx context.Context, office mesh.NodeID, body []byte) error
}

// Filter checks mail where it enters the mesh, using rspamd and ClamAV on this machine, and trains
// rspamd with the messages that users mark as junk.
type Filter struct {
	*filter.Filter
	part.Host
	Deps
	state   *domain.Machine
	changed task.Signal // the settings have changed
	lessons chan lesson
	set     atomic.Pointer[settings]
	scanned atomic.Bool // ClamAV has responded since this office started, so it has its signatures

	installed atomic.Pointer[installation] // never nil

	dnsAnswers recent.Cache[string, dnsAnswer]

	// These are used only by watch.
	reportedState string   // the last state that was reported successfully
	overLimit     []string // the senders who have an alert

	mu           sync.Mutex
	err          error // why rspamd or ClamAV does not work
	tried        tried
	signaturesAt time.Time // when ClamAV's signatures were published, or zero
	clamAVDue    time.Time // when ClamAV should be ready after the filter was turned on, or zero
}

// New creates a spam and virus filter that uses the rspamd in h.Config. It starts no
// goroutines.
func New(h part.Host, d Deps) *Filter {
	f := &Filter{Host: h, Deps: d, state: h.Company.State(), lessons: make(chan lesson, maxLessons)}
	f.installed.Store(new(f.readInstallation()))
	f.dnsAnswers.Generation = 1024
	f.Filter = filter.New(filter.Deps{Settings: f.settings, Rspamd: h.Config.Rspamd, Dial: h.Env.Dial, Host: h.Config.Host,
		Ours: func(name string) bool { return f.snapshot().isCompanyHost(name) }, CountExternal: d.CountExternal,
		Resolver: senderDNS{h.Env.Resolver, f}, IsOldServer: f.isOldServer,
		Warning:   func() string { return Warning(h) },
		IsNotSpam: d.IsNotSpam, TreatClaim: d.TreatClaim, IsLearning: d.IsLearning, Answered: f.answered, Logger: h.Log})
	return f
}

// Part returns the API operations, hooks and background tasks that the node registers for the filter.
func (f *Filter) Part() part.Part {
	return part.Part{
		Name: "filter",
		Ops: []api.Route{api.Filter.Handle(f.here), api.CompanyFilter.Handle(f.company), api.ChangeFilter.Handle(f.change),
			api.TestFilter.Handle(f.test), api.Senders.Handle(f.listSenders), api.ChangeSenders.Handle(f.changeSenders)},
		OnChange: func(c domain.Change) {
			if c.Parts&domain.Values != 0 {
				f.changed.Notify()
			}
		},
		Conditions: func(now time.Time, add func(alerts.Condition)) {
			f.warnOfOldSignatures(now, add)
			f.noteUnscannedMail(now, add)
		},
		SeesOldMail: true,
		OnArrival: func(_ context.Context, a *part.Arrival) error {
			if a.Envelope.Junk && a.Use == "" {
				a.Use = mailstore.Junk
			}
			return nil
		},
		Tasks: []task.Task{{Name: "filter check", Wake: &f.changed, Step: task.Every(probeEvery, f.watch)}},
		Run:   []func(context.Context) error{f.teach},
	}
}

// Warning returns the prefix for the subject of a message with an unverified sender.
func Warning(h part.Host) string { return "[" + h.Company.Language().T("Unverified sender") + "]" }

// Check scans a message for spam and viruses, and calls OnReject if the message is rejected.
// Package intake calls it before accepting a message.
func (f *Filter) Check(
	ctx context.Context, env *transport.Envelope, rcpts []transport.Recipient, body transport.Body,
) (transport.Verdict, *transport.Fault) {
	v, fault := f.Filter.Check(ctx, env, rcpts, body)
	if fault != nil {
		f.OnReject(env, rcpts, body, fault)
	}
	return v, fault
}

func (f *Filter) settings() *filter.Settings { return f.snapshot().Settings }

// snapshot returns the settings that apply at this office. It is called for each message, and parses them again only after a change.
func (f *Filter) snapshot() *settings {
	index, _ := f.state.Applied()
	installed := *f.installed.Load()
	if s := f.set.Load(); s != nil && s.index == index && s.installed == installed {
		return s
	}

	s := &settings{
		Settings:      filter.Parse(Declared.Values(f.state)),
		index:         index,
		installed:     installed,
		oldServers:    sync.OnceValue(f.listOldServers),
		isCompanyHost: routing.CompanyHosts(f.state),
	}
	installed.apply(s.Settings)
	f.set.Store(s)
	return s
}

type settings struct {
	*filter.Settings
	index     uint64 // of the domain state
	installed installation

	oldServers    func() []string
	isCompanyHost func(name string) bool
}

// answered is called with the state of the scanners after each message. A success says nothing about ClamAV, which scans
// only attachments; see watch.
func (f *Filter) answered(err error) {
	f.mu.Lock()
	was := f.err
	f.mu.Unlock()
	if err != nil || was != nil && !errors.Is(was, filter.ErrScanner) && !errors.Is(was, filter.ErrNotSetUp) {
		f.found(err)
	}
}

// found records the state of rspamd and ClamAV, and sets or clears the alert.
func (f *Filter) found(err error) {
	f.mu.Lock()
	f.err = err
	f.mu.Unlock()
	if err == nil && f.scansViruses() { // otherwise ClamAV was not tested
		f.scanned.Store(true)
	}
	if f.isClamAVStarting(err) {
		return
	}
	is := f.explain(err)
	c := alerts.Condition{Name: alerts.FilterDown, Severity: alerts.SeverityWarning, NextStep: is.NextStep + "."}
	// A failed connection needs no explanation; other causes are worth reporting.
	if _, connect := errors.AsType[*net.OpError](err); is.Text == unanswered && !connect {
		is.Text = err.Error()
	}
	switch {
	case err == nil:
		f.Alerts.Clear(c.Name, "")
		return
	case errors.Is(err, filter.ErrNotSetUp):
		c = c.WithText("Mail received at this office is not scanned for viruses: %s.", is.Text)
	case f.settings().Pass:
		c = c.WithText("This office is accepting mail without filtering it: %s.", is.Text)
	default:
		c = c.WithText("This office is temporarily not accepting mail from the Internet: %s.", is.Text)
		c.Severity = alerts.SeverityCritical
		c.NextStep += " To accept mail unfiltered, run: posthouse filter set --when-down pass."
	}
	f.Alerts.Set(c)
}

// IsRefusingMail reports whether the status shows that this office is not accepting mail from the Internet because of the filter.
func (f *Filter) IsRefusingMail() bool {
	return slices.ContainsFunc(f.Alerts.Conditions(), func(c alerts.Condition) bool {
		return c.Name == alerts.FilterDown && c.Severity == alerts.SeverityCritical
	})
}

// watch tests rspamd and ClamAV, even while no mail arrives, and reports the senders who have exceeded their hourly limit.
func (f *Filter) watch(ctx context.Context) error {
	f.refreshInstallation()
	f.reportState()
	if err := f.Probe(ctx); ctx.Err() == nil {
		f.found(err)
	}
	if f.scansViruses() {
		f.readSignaturesDate(ctx)
	}
	over := f.UsersOverLimit()
	for _, who := range over {
		c := alerts.Warningf(alerts.SenderLimitExceeded, who, "%s exceeded the hourly limit for external recipients.", who).
			WithNext("If the user did not send this mail, the password was stolen and must be reset: posthouse user passwd %s. "+
				"To raise the limit, run: posthouse filter set --hourly.", who)
		if _, isUser := f.state.Login(who); !isUser {
			c = c.WithNext("The sender is a device that does not sign in. To list devices, run: posthouse device list.")
		}
		f.Alerts.Set(c)
	}
	for _, who := range f.overLimit {
		if !slices.Contains(over, who) {
			f.Alerts.Clear(alerts.SenderLimitExceeded, who)
		}
	}
	f.overLimit = over
	return nil
}

// IsEnabled reports whether this office filters mail.
func (f *Filter) IsEnabled() bool { return f.settings().On }

// IsAutomatic reports whether the company filters at the offices that have rspamd, as a new one does.
func (f *Filter) IsAutomatic() bool { return f.settings().IsAutomatic }

func (f *Filter) scansViruses() bool { return f.IsEnabled() && !f.settings().SkipsViruses }

// BranchLimit returns the external recipients per hour that a gateway takes from a branch-only office, or 0 for no limit.
func (f *Filter) BranchLimit() int { return f.settings().BranchHourly }

// status returns the filter's settings, and its state at this office.
func (f *Filter) status() apitypes.Filter {
	values := Declared.Values(f.state)
	out := apitypes.Filter{Rspamd: f.Config.Rspamd, State: "off"}
	for i := range filter.Options {
		o := &filter.Options[i]
		v, set := values[o.Key()]
		if !set {
			v = o.Default
		}
		out.Settings = append(out.Settings, apitypes.FilterSetting{Name: o.Name, Value: v, Usage: o.Usage})
	}
	if f.IsEnabled() {
		f.mu.Lock()
		defer f.mu.Unlock()
		if out.State = "works"; f.err != nil {
			out.State = f.err.Error()
		}
	}
	return out
}

// sparseOptions are stored only if they differ from their defaults.
var sparseOptions = []string{"inspect-zip", "encrypted-archives", "junk-score", "spam-score", "branch-hourly"}

// change implements api.ChangeFilter.
func (f *Filter) change(ctx context.Context, change apitypes.FilterChange) (apitypes.Filter, error) {
	stored, values := Declared.Values(f.state), map[string]string{}
	for name, v := range change.Settings {
		i := slices.IndexFunc(filter.Options, func(o filter.Option) bool { return o.Name == name })
		if i < 0 {
			return apitypes.Filter{}, apitypes.Errorf(apitypes.Usage, "filter.setting", "Unknown filter setting %q.", name)
		}
		o := &filter.Options[i]
		if err := o.Validate(v); err != nil {
			return apitypes.Filter{}, apitypes.Errorf(apitypes.Usage, "filter.setting", "%s: %v.", name, err)
		}
		if v == o.Default && slices.Contains(sparseOptions, name) {
			v = ""
		}
		if err := Declared.Put(values, o.Key(), v); err != nil {
			return apitypes.Filter{}, err
		}
	}
	merged := map[string]string{}
	maps.Copy(merged, stored)
	maps.Copy(merged, values)
	after := filter.Parse(merged)
	if !after.HasOrderedScores() {
		return apitypes.Filter{}, apitypes.Errorf(apitypes.Usage, "filter.setting",
			"The spam score for the Junk folder (default 6) must be lower than the score for definite spam (default 15).")
	}
	if after.IsAutomatic && !f.IsAutomatic() {
		if err := officelevel.Require(f.state.Members(), automaticLevel, "filter.older"); err != nil {
			return apitypes.Filter{}, err
		}
	}
	if !change.Force {
		if err := f.mayHold(ctx, after); err != nil {
			return apitypes.Filter{}, err
		}
	}
	err := explainLimit(f.Company.Update(ctx, func() (domain.Body, error) {
		c := &domain.SetSettings{Values: maps.Clone(values)}
		for _, o := range filter.Options {
			if edited, isSet := values[o.Key()]; isSet && slices.Contains([]string{"allow", "block", "attachments"}, o.Name) {
				words := apitypes.MergeWords(change.BaseLists[o.Name], edited, Declared.Values(f.state)[o.Key()])
				if err := Declared.Put(c.Values, o.Key(), words); err != nil {
					return nil, err
				}
			}
		}
		return c, nil
	}))
	if err != nil {
		return apitypes.Filter{}, err
	}
	f.found(f.Probe(ctx))
	return f.status(), nil
}

// mayHold returns an error if the change would start to defer incoming mail, because rspamd is unavailable at an MX office.
func (f *Filter) mayHold(ctx context.Context, after *filter.Settings) error {
	holds := func(s *filter.Settings) bool { return s.On && !s.IsAutomatic && !s.Pass }
	if holds(f.settings()) || !holds(after) {
		return nil
	}
	away := map[apitypes.ScannerStatus][]string{} // offices by problem
	_, err := f.everywhere(ctx, func(o apitypes.OfficeFilter) {
		if x, ok := f.state.NodeByName(o.Office); ok && x.MX && wouldDefer(o.ScannerStatus) {
			away[o.ScannerStatus] = append(away[o.ScannerStatus], o.Office)
		}
	})
	if err != nil || len(away) == 0 {
		return err // an unreachable office raises its own alert
	}
	var what, next []string
	for p, offices := range away {
		slices.Sort(offices)
		what = append(what, p.Text+" at "+apitypes.FormatList(offices)+".")
		if command, typed := strings.CutPrefix(p.NextStep, asRoot); typed {
			next = append(next, fmt.Sprintf("At %s, run as root: %s.", apitypes.FormatList(offices), command))
		} else {
			next = append(next, fmt.Sprintf("At %s: %s.", apitypes.FormatList(offices), p.NextStep))
		}
	}
	slices.Sort(what)
	slices.Sort(next)
	return &apitypes.Error{Kind: apitypes.Unavailable, Code: "filter.down",
		Text: strings.Join(what, " ") + " Incoming mail would be delayed on the senders' servers.",
		NextStep: strings.Join(next, " ") + " To accept mail unfiltered until this is fixed, run: posthouse filter set --check yes --when-down " +
			"pass. To filter only at the offices that have rspamd, use --check auto. To let mail be delayed instead, use --force."}
}

// test implements api.TestFilter.
func (f *Filter) test(ctx context.Context, t apitypes.FilterTest) (apitypes.FilterVerdict, error) {
	if err := f.Lifecycle.CheckStarted(); err != nil {
		return apitypes.FilterVerdict{}, err
	}
	d := f.Store.Journal().NewDraft()
	defer d.Discard()
	_, err := d.WriteString(strings.NewReplacer("\r\n", "\r\n", "\n", "\r\n").Replace(string(t.Text))) // a saved file may lack the CRs
	if err == nil {
		err = d.Seal(ctx)
	}
	if err != nil {
		return apitypes.FilterVerdict{}, fmt.Errorf("store message: %w", err)
	}
	var rcpts []transport.Recipient
	for _, a := range t.Recipients {
		rcpts = append(rcpts, transport.Recipient{Address: a})
	}
	j, err := f.Assess(ctx, &transport.Envelope{Origin: transport.OriginOutside, From: t.From, ClientAddr: t.Client, Helo: t.Helo}, rcpts, d)
	if err != nil {
		return apitypes.FilterVerdict{},
			&apitypes.Error{Kind: apitypes.Unavailable, Code: "filter.down", Text: apitypes.FormatSentence(err.Error()),
				NextStep: "Start the service. For setup instructions, see: posthouse filter setup --help."}
	}
	out := apitypes.FilterVerdict{Outcome: j.Outcome, Action: j.Action, Score: j.Score, RejectThreshold: j.Required, AuthResults: j.Results,
		Rules: []apitypes.FilterRule{}}
	for _, s := range j.Symbols {
		out.Rules = append(out.Rules, apitypes.FilterRule{Name: s.Name, Score: s.Score, Details: strings.Join(s.Options, ", ")})
	}
	return out, nil
}
