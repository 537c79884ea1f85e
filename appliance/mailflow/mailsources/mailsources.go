// Package mailsources decides what happens to external mail that uses a company address without proof, by its source; see
// apitypes.UnprovenSource. Package transport/filter finds such mail and applies the decision.
package mailsources

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/officelevel"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/filter"
)

const (
	learningDays = 14
	regularDays  = 3      // a source is regular if it has sent on this many days
	maxUndecided = 100    // so many of the longest sources still leave room for decisions
	maxPublished = 250    // so many of the longest sources fit into a publication's piece
	maxInMemory  = 20_000 // sources; the lower half is then dropped
	officeLevel  = 9      // from which an office records sources
	day          = 24 * time.Hour
	interval     = 5 * time.Minute // between an office's writes, however much mail arrives
)

// policyKey holds the progress of the learning period and the states of the sources, as JSON. An updated company has none at first.
var policyKey = setting.Key[policy]{Name: "mail-sources.", Codec: setting.JSON[policy](), Pieces: setting.Numbered(24),
	Label:     setting.Label{Name: "mail sources", IsSecondary: true},
	MergeNote: "Allow the services that send as the new addresses without SPF or DKIM, or their mail goes to Junk."}

// sightingsPiece holds the most regular sources of an office's incoming mail, as a JSON list of apitypes.UnprovenSource.
var sightingsPiece = setting.Publication{Name: "mail-sources", IsForCandidates: true}

// Declared lists what the package stores.
var Declared = setting.Declare(policyKey, sightingsPiece)

// Service is safe for concurrent use.
type Service struct {
	h    part.Host
	load sync.Once

	mu   sync.Mutex
	seen sightings // at this office
}

// New returns a Service.
func New(h part.Host) *Service { return &Service{h: h} }

// Part returns the operations, the alerts and the background work. The task's delay lets a new company store its first settings.
func (s *Service) Part() part.Part {
	return part.Part{
		Name:       "mailsources",
		Ops:        []api.Route{api.MailSources.Handle(s.list), api.ChangeMailSources.HandleWithConfirmation(s.confirm, api.NoResult(s.change))},
		Conditions: s.conditions,
		Tasks:      []task.Task{{Name: "mail sources", AtMaster: true, Delay: time.Minute, Step: task.Every(interval, s.advance)}},
		Run:        []func(context.Context) error{s.publish},
	}
}

// Treat implements filter.Deps.TreatClaim. It records the claim in memory, unless that is a test.
func (s *Service) Treat(c filter.Claim) filter.Treatment {
	source := parseSource(cmp.Or(c.Domain, c.Client.String()) + " " + c.From)
	if source != "" && !c.IsTest {
		s.record(source)
	}

	p := s.policy()
	mayBe := func(state string) bool {
		return slices.ContainsFunc(c.UncheckedDomains, func(name string) bool { return p.States[parseSource(name+" "+c.From)] == state })
	}
	switch state := p.States[source]; {
	case state == apitypes.SourceAllowed:
		return filter.TreatAsAllowed
	case state == apitypes.SourceJunked: // a decision outweighs any doubt
	case c.IsUnchecked, mayBe(apitypes.SourceAllowed):
		return filter.TreatAsUnchecked
	case p.isLearning(), state == apitypes.SourceLearned, mayBe(apitypes.SourceLearned):
		return filter.TreatWithWarning
	}
	return filter.TreatAsJunk
}

// IsLearning implements filter.Deps.IsLearning.
func (s *Service) IsLearning() bool { return s.policy().isLearning() }

// parseSource returns the canonical form of "ORIGIN ADDRESS", or "" if the text is invalid.
func parseSource(text string) string {
	origin, address, _ := strings.Cut(text, " ")
	from, err := mesh.ParseAddress(address)
	if err != nil {
		return ""
	}
	address, _ = from.BaseKey()

	ip, _ := netip.ParseAddr(strings.TrimSuffix(origin, "/64"))
	proved, _ := mesh.ParseAddress("x@" + origin)
	switch {
	case ip.Unmap().Is4():
		return ip.Unmap().String() + " " + address
	case ip.IsValid():
		return netip.PrefixFrom(ip, 64).Masked().String() + " " + address
	case proved.Domain != "":
		return proved.DomainKey() + " " + address
	}
	return ""
}

func (s *Service) conditions(_ time.Time, add func(alerts.Condition)) {
	const next = "Allow your own services, and send the other sources to Junk. To list them, run: posthouse filter source list."
	if last := s.lastDay(); last != "" {
		add(alerts.Warningf(alerts.SourcesLearning, "", "Mail that uses a company address without proof gets a warning until %s, "+
			"and then goes to Junk. If you have a spam gateway, allow its network by then, or mail that fails DMARC is rejected.",
			apitypes.FormatDate(last)).WithNext(next))
	} else if n := s.policy().countUndecided(); n > 0 {
		add(alerts.Warningf(alerts.SourcesUndecided, "", "Sources that keep using a company address without proof, and whose mail "+
			"gets a warning or goes to Junk until you decide: %d.", n).WithNext(next))
	}
}

// list implements api.MailSources.
func (s *Service) list(context.Context) (apitypes.MailSources, error) {
	if err := s.h.Lifecycle.CheckStarted(); err != nil {
		return apitypes.MailSources{}, err
	}

	seen := s.companySightings()
	for source, state := range s.policy().States {
		seen.add(apitypes.UnprovenSource{Source: source, State: state})
	}
	return apitypes.MailSources{LearningUntil: s.lastDay(), Sources: seen.ranked(len(seen))}, nil
}

func (s *Service) confirm(_ context.Context, r apitypes.MailSourceChange) (apitypes.Confirmation, error) {
	if r.Action != "enforce" || !s.policy().isLearning() {
		return apitypes.Confirmation{}, nil
	}
	return apitypes.Confirmf("Mail that uses a company address without proof will go to Junk, which skips rules and forwarding. " +
		"Only allowed and learned sources are exempt. Mail that fails DMARC can be rejected.").WithAction("End learning"), nil
}

// change implements api.ChangeMailSources.
func (s *Service) change(ctx context.Context, r apitypes.MailSourceChange) error {
	if err := cmp.Or(s.h.Company.CheckCanAdminister(), s.h.Lifecycle.CheckStarted()); err != nil {
		return err
	}

	var log []string
	err := policyKey.Update(ctx, s.h.Company, func(p *policy) (err error) {
		p.addRegular(s.companySightings())
		log, err = p.apply(r)
		return err
	})
	if errors.Is(err, setting.ErrTooLarge) {
		return apitypes.Errorf(apitypes.Conflict, "sources.full", "The list of sources is full. Undo decisions that you no longer need.")
	}
	for i := 0; err == nil && i < len(log); i++ {
		err = s.h.Company.RecordAudit(ctx, log[i])
	}
	return err
}

// apply changes p, and returns the entries for the audit log.
func (p *policy) apply(r apitypes.MailSourceChange) (log []string, _ error) {
	switch r.Action {
	case "learn":
		p.Days, p.CountedAt = 0, time.Time{}
		return []string{"Started learning the mail sources"}, nil
	case "enforce":
		p.Days = learningDays
		return []string{"Ended learning the mail sources"}, nil
	}

	format := map[string]string{
		apitypes.SourceAllowed: "Allowed the mail source %s",
		apitypes.SourceJunked:  "Sent the mail source %s to Junk",
		"undo":                 "Removed the decision on the mail source %s",
	}[r.Action]
	if format == "" || len(r.Sources) == 0 {
		return nil, apitypes.Errorf(apitypes.Usage, "sources.invalid", "Select at least one source, and choose allow, junk or undo.")
	}
	for _, text := range r.Sources {
		source := parseSource(text)
		if source == "" {
			return nil, apitypes.Errorf(apitypes.Usage, "sources.invalid", "%q is not a domain or IP address followed by a mail address.", text)
		}
		if r.Action != "undo" {
			p.States[source] = r.Action
		} else if !isUndecided(p.States[source]) {
			delete(p.States, source)
		}
		log = append(log, fmt.Sprintf(format, source))
	}
	return log, nil
}

// policy alone determines how mail is treated, so all offices agree.
type policy struct {
	Days      int               `json:"days"`                // the completed days of learning
	CountedAt time.Time         `json:"counted_at,omitzero"` // when the current one began; zero while none is being counted
	States    map[string]string `json:"states,omitempty"`    // by source
}

// PutDefaults adds to a new company's first settings that it has no learning period.
func PutDefaults(values map[string]string) { policyKey.MustPut(values, policy{Days: learningDays}) }

func (s *Service) policy() *policy { return new(policyKey.Get(s.h.Company.State())) }

func (p *policy) isLearning() bool { return p.Days < learningDays }

func isUndecided(state string) bool {
	return state == apitypes.SourceLearned || state == apitypes.SourceRepeated
}

func (p *policy) countUndecided() (n int) {
	for _, state := range p.States {
		if isUndecided(state) {
			n++
		}
	}
	return n
}

// addRegular gives the regular sources without a decision their state, and reports whether all of them fit.
func (p *policy) addRegular(seen sightings) bool {
	if p.States == nil {
		p.States = map[string]string{}
	}
	for _, x := range seen.ranked(maxPublished) {
		state := p.States[x.Source]
		switch {
		case len(x.Days) < regularDays, state != "" && state != apitypes.SourceRepeated:
		case state == "" && p.countUndecided() >= maxUndecided:
			return false
		case p.isLearning():
			p.States[x.Source] = apitypes.SourceLearned
		default:
			p.States[x.Source] = apitypes.SourceRepeated
		}
	}
	return true
}

// advance is the master's task. It stores the regular sources, and counts the days of learning. Time does not count while an office
// that receives mail records nothing, while a regular source does not fit, or across a gap, as after a restore or a clock's jump.
func (s *Service) advance(ctx context.Context) error {
	seen := s.companySightings()
	if len(seen) == 0 && !s.policy().isLearning() {
		return nil
	}
	canObserve := officelevel.Require(s.entryOffices(), officeLevel, "") == nil
	now := s.h.Now()

	ctx = apitypes.WithActor(ctx, apitypes.Actor{Name: domain.SystemActor(s.h.Offices.Name())})
	return policyKey.Update(ctx, s.h.Company, func(p *policy) error {
		hasRoom := p.addRegular(seen)
		switch elapsed := now.Sub(p.CountedAt); {
		case !p.isLearning() || !canObserve || !hasRoom:
			p.CountedAt = time.Time{}
		case elapsed < 0 || elapsed >= 2*day:
			p.CountedAt = now
		case elapsed >= day:
			p.Days++
			p.CountedAt = p.CountedAt.Add(day)
		}
		return nil
	})
}

// lastDay returns apitypes.MailSources.LearningUntil.
func (s *Service) lastDay() string {
	p := s.policy()
	if !p.isLearning() {
		return ""
	}
	end := cmp.Or(p.CountedAt, s.h.Now()).Add(time.Duration(learningDays-p.Days) * day)
	return end.In(s.h.Company.TimeZone()).Format(time.DateOnly)
}

type sightings map[string]apitypes.UnprovenSource

func (t sightings) add(list ...apitypes.UnprovenSource) sightings {
	for _, x := range list {
		days := slices.Compact(slices.Sorted(slices.Values(slices.Concat(t[x.Source].Days, x.Days))))
		x.Days = days[max(len(days)-7, 0):]
		x.Messages += t[x.Source].Messages
		t[x.Source] = x
	}
	return t
}

// ranked returns the first sources by days and then by messages, so that one-off forgeries cannot displace one that has sent twice.
func (t sightings) ranked(limit int) []apitypes.UnprovenSource {
	all := slices.SortedFunc(maps.Values(t), func(a, b apitypes.UnprovenSource) int {
		return cmp.Or(len(b.Days)-len(a.Days), b.Messages-a.Messages, slices.Compare(b.Days, a.Days), cmp.Compare(a.Source, b.Source))
	})
	return all[:min(len(all), limit)]
}

// published returns what an office last published. Unreadable data counts as none.
func (s *Service) published(office mesh.NodeID) (list []apitypes.UnprovenSource) {
	piece, _ := s.h.Store.Publisher().Get(office, sightingsPiece.Name)
	_ = json.Unmarshal(piece.Data, &list)
	return list
}

func (s *Service) loadSightings() { s.seen = sightings{}.add(s.published(s.h.Offices.Self())...) }

func (s *Service) record(source string) {
	today := s.h.Company.Now().Format(time.DateOnly)
	s.load.Do(s.loadSightings)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seen.add(apitypes.UnprovenSource{Source: source, Days: []string{today}, Messages: 1})
	if len(s.seen) > maxInMemory {
		s.seen = sightings{}.add(s.seen.ranked(maxInMemory / 2)...)
	}
}

// ownSightings forgets the sources that have been silent for 40 days, and returns the most regular of the others.
func (s *Service) ownSightings() []apitypes.UnprovenSource {
	oldest := s.h.TrustedNow().Add(-40 * day).Format(time.DateOnly)
	s.load.Do(s.loadSightings)
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.seen, func(_ string, x apitypes.UnprovenSource) bool { return slices.Max(x.Days) < oldest })
	return s.seen.ranked(maxPublished)
}

func (s *Service) entryOffices() []*domain.Node {
	return slices.DeleteFunc(s.h.Company.State().Members(), func(x *domain.Node) bool { return !x.MX && !x.Candidate() })
}

func (s *Service) companySightings() sightings {
	seen := sightings{}.add(s.ownSightings()...)
	for _, x := range s.entryOffices() {
		if x.ID != s.h.Offices.Self() {
			seen.add(s.published(x.ID)...)
		}
	}
	return seen
}

// publish stores this office's sightings at intervals, and when the node stops.
func (s *Service) publish(ctx context.Context) error {
	for isLast := false; !isLast; { // a stop during a write is followed by one more
		select {
		case <-time.After(interval):
		case <-ctx.Done():
			isLast = true
		}

		if list := s.ownSightings(); len(list)+len(s.published(s.h.Offices.Self())) > 0 {
			data, _ := json.Marshal(list)
			write, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second) // a part's limit at a stop
			if err := s.h.Store.Publisher().Set(write, sightingsPiece.Name, data); err != nil {
				s.h.Log.Warn("cannot store the mail sources", "err", err)
			}
			cancel()
		}
	}
	return nil
}
