package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/twins"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

// This file has the candidate's side of choosing one of two machines with an office's key, and oldkey.go has the side
// of those machines. See "Twins" in appliance/cluster/DESIGN.md.

const (
	// tokenDeliveryLimit covers the longest interval between a twin's dials, and rejoinLimit another one, its restart and its join.
	tokenDeliveryLimit = 45 * time.Second
	rejoinLimit        = time.Minute
	// masterLimit is how long the master may take to revoke the key.
	masterLimit = 10 * time.Second
)

// TwinsPart returns the operations, alerts and background work of choosing a twin.
func (ms *Members) TwinsPart() part.Part {
	changed := new(task.Signal)
	return part.Part{
		Name: "twins",
		Ops: []api.Route{
			api.ChooseTwin.HandleWithConfirmation(ms.confirmChoice, ms.chooseTwin),
			api.DeclineTwin.HandleWithConfirmation(ms.confirmDecline, api.NoResult(ms.declineTwin)),
		},
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Nodes|domain.Values) != 0 {
				changed.Notify()
			}
		},
		Conditions: ms.twinMailConditions,
		Run:        []func(context.Context) error{ms.watchKey},
		Tasks:      []task.Task{{Name: "completion of a choice of machine", AtMaster: true, Wake: changed, Step: ms.finishChoices}},
	}
}

// planChoice returns the office of a request and the choice to make. Its Token is set if that choice has already been made.
func (ms *Members) planChoice(ctx context.Context, r apitypes.TwinChoice) (*domain.Node, twins.Choice, error) {
	cl := ms.cl
	x, err := ms.findTwinOffice(r.Office)
	if err != nil {
		return nil, twins.Choice{}, err
	}
	if !cl.hasOtherCandidate(x.ID) {
		return nil, twins.Choice{}, apitypes.Errorf(apitypes.Conflict, "twins.last",
			"%s is the only master candidate, and only another one can replace its key.", x.Name).
			WithNext("Switch off the machine that you do not want, and keep its disk. The other one continues within a minute. " +
				"To recover the mail on that disk, see Snapshots and clones in the manual.")
	}
	if x.ID == cl.id() {
		return nil, twins.Choice{}, apitypes.Errorf(apitypes.Conflict, "twins.self", "An office cannot choose its own machine.").
			WithNext("Make the choice at another master candidate.")
	}
	if err := cl.CheckCanAdminister(); err != nil {
		return nil, twins.Choice{}, err
	}
	if err := placement.CheckVerified(cl.state, x.ID); err != nil { // the chosen machine joins again with a token
		return nil, twins.Choice{}, err
	}
	addresses := ms.twinAddresses(x.ID)
	earlier := twins.Setting(x.ID).Get(cl.state)
	_, hasUnrecovered := twins.Unrecovered(cl.state, x)
	isLatest := earlier.OldKey == x.Key.String() || len(addresses) == 0
	switch {
	case isLatest && earlier.IsBinding(cl.state, x.ID, cl.Now()):
		return x, earlier, checkSameChoice(x, earlier, r.Address)
	case len(addresses) == 0:
		return nil, earlier, apitypes.Errorf(apitypes.Conflict, "twins.none", "The office %s is not running on two machines.", x.Name)
	case hasUnrecovered:
		return nil, earlier, apitypes.Errorf(apitypes.Conflict, "twins.mail",
			"The machine at %s, which was not chosen earlier, may still have mail of the office %s.", apitypes.FormatList(earlier.Others), x.Name).
			WithNext("Switch off the copy. To choose again instead, first decline that mail: posthouse office decline-twin %s.", x.Name)
	}
	chosen, ok := matchAddress(addresses, r.Address)
	if !ok {
		return nil, earlier, apitypes.Errorf(apitypes.Usage, "twins.address", "Specify one of the machines of the office %s: %s.",
			x.Name, apitypes.FormatList(addresses))
	}
	if cl.Elections.WaitUntilCaughtUp(ctx) != nil {
		return nil, earlier, apitypes.Errorf(apitypes.Unavailable, "mesh.no-master",
			"No master is reachable, so the key of %s cannot be replaced.", x.Name).
			WithNext("Switch off the machine that you do not want. Or promote this office and then choose again: posthouse mesh promote.")
	}
	c := twins.Choice{Stage: twins.Rejoining, At: cl.Now().Unix(), OldKey: x.Key.String(), Chosen: chosen,
		Others:   slices.DeleteFunc(addresses, func(a string) bool { return a == chosen }),
		Priority: x.Priority, MX: x.MX, ClientName: x.ClientName, Placements: map[string]string{}}
	for _, home := range cl.state.Members() {
		if p := replicas.PlacementOf(cl.state, home.ID); p.Office == x.ID || home.ID == x.ID && p.Office != 0 {
			replicas.PlacementKey(home.ID).MustPut(c.Placements, p.Value())
		}
	}
	return x, c, nil
}

// hasOtherCandidate reports whether any office could replace the key of the given one.
func (cl *Cluster) hasOtherCandidate(office mesh.NodeID) bool {
	return slices.ContainsFunc(cl.candidates(), func(x *domain.Node) bool { return x.ID != office })
}

// checkSameChoice returns an error unless address is that of the machine that has been chosen.
func checkSameChoice(x *domain.Node, c twins.Choice, address string) error {
	if _, ok := matchAddress([]string{c.Chosen}, address); ok {
		return nil
	}
	return apitypes.Errorf(apitypes.Conflict, "twins.chosen", "The machine at %s has already been chosen for the office %s.", c.Chosen, x.Name)
}

// findTwinOffice returns the member with a name, or else the office of that name whose chosen machine has not rejoined.
func (ms *Members) findTwinOffice(name string) (*domain.Node, error) {
	member, err := ms.cl.Company.NodeByName(name)
	if err == nil {
		return member, nil
	}
	for _, x := range ms.cl.state.Nodes() {
		if strings.EqualFold(x.Name, name) && twins.Setting(x.ID).Get(ms.cl.state).Stage == twins.Rejoining {
			return x, nil
		}
	}
	return nil, err
}

func (ms *Members) twinAddresses(id mesh.NodeID) []string {
	for _, p := range ms.cl.Link.Peers() {
		if p.ID == id {
			return slices.Clone(p.Twins)
		}
	}
	return nil
}

// matchAddress returns the only address that equals text, with or without its port.
func matchAddress(addresses []string, text string) (string, bool) {
	if slices.Contains(addresses, text) {
		return text, true
	}
	var matches []string
	for _, a := range addresses {
		if host, _, err := net.SplitHostPort(a); err == nil && host == text {
			matches = append(matches, a)
		}
	}
	if len(matches) != 1 {
		return "", false
	}
	return matches[0], true
}

func (ms *Members) confirmChoice(ctx context.Context, r apitypes.TwinChoice) (apitypes.Confirmation, error) {
	x, c, err := ms.planChoice(ctx, r)
	if err != nil || c.Token != "" {
		return apitypes.Confirmation{}, err
	}
	return apitypes.Confirmf("The machine at %s will restart with a new key and continue as the office %s.", c.Chosen, x.Name).
		WithLine("The machine at %s will be locked out. It keeps its mail, which you can recover afterward.", apitypes.FormatList(c.Others)).
		WithLine("Mail clients will download their mailboxes again. If nobody has used the copy, switch it off instead.").
		WithLine("If you do not know who started the second machine, report the office as stolen instead.").
		WithAction("Choose %s", c.Chosen).WithSuccess("The office %s continues on the machine at %s.", x.Name, c.Chosen), nil
}

// chooseTwin implements api.ChooseTwin.
func (ms *Members) chooseTwin(ctx context.Context, r apitypes.TwinChoice) (apitypes.ChosenTwin, error) {
	cl := ms.cl
	x, c, err := ms.planChoice(ctx, r)
	if err == nil && c.Token == "" {
		err = ms.makeChoice(ctx, x, c)
	}
	if err != nil {
		return apitypes.ChosenTwin{}, err
	}
	if !pollUntil(ctx, masterLimit, func() bool { return !c.IsKeyValid(cl.state, x.ID) }) {
		if _, err := ms.finishChoices(ctx); err != nil {
			return apitypes.ChosenTwin{}, err
		}
	}
	hasRejoined := func() bool {
		now, _ := cl.state.Node(x.ID)
		return now.Member() && now.Key.String() != c.OldKey && cl.Peers.IsReachable(x.ID)
	}
	if !pollUntil(ctx, rejoinLimit, hasRejoined) {
		return apitypes.ChosenTwin{}, apitypes.Errorf(apitypes.Unavailable, "twins.rejoin",
			"The machine at %s was chosen, but has not joined with its new key yet. Mail for %s stays queued.", c.Chosen, x.Name).
			WithNext("Check the status at that machine. It joins by itself within an hour of the choice, and later needs a new join token.")
	}
	_, err = ms.finishChoices(ctx)
	return apitypes.ChosenTwin{Office: x.Name, Address: c.Chosen, Others: c.Others}, err
}

// makeChoice gives the chosen machine a join token and then stores the choice, unless another one was stored first. Until
// then nothing has changed, because a machine uses only the token that the stored choice names.
func (ms *Members) makeChoice(ctx context.Context, x *domain.Node, c twins.Choice) error {
	cl := ms.cl
	token, err := ms.CreateToken(ctx, apitypes.TokenRequest{Name: x.Name, Hours: 1, Candidate: x.Candidate(), BranchOnly: !x.Candidate()})
	if err != nil {
		return err
	}
	c.Token = token.ID
	isDecided := func(stored twins.Choice) bool {
		return stored.OldKey == c.OldKey && stored.IsBinding(cl.state, x.ID, cl.Now())
	}
	failure := ms.sendToken(ctx, x, c.Chosen, token.Secret)
	if failure == nil {
		err := twins.Setting(x.ID).Update(ctx, cl.Company, func(stored *twins.Choice) error {
			if !isDecided(*stored) {
				*stored = c
			}
			return nil
		})
		if err != nil { // it may have been stored
			return err
		}
	}
	stored := twins.Setting(x.ID).Get(cl.state)
	if stored.Token == c.Token {
		return cl.Company.RecordAudit(ctx, fmt.Sprintf("Chose the machine at %s for the office %s", c.Chosen, x.Name))
	}
	if err := ms.cancelChoice(ctx, c); err != nil {
		return err
	}
	if failure != nil && !isDecided(stored) {
		return failure
	}
	return checkSameChoice(x, stored, c.Chosen)
}

func (ms *Members) sendToken(ctx context.Context, x *domain.Node, address, token string) error {
	ctx, cancel := context.WithTimeout(ctx, tokenDeliveryLimit)
	defer cancel()
	switch err := ms.cl.Link.SendToTwin(ctx, x.ID, address, []byte(token)); {
	case errors.Is(err, link.ErrBusy):
		return apitypes.Errorf(apitypes.Conflict, "twins.busy", "A machine is already being chosen for the office %s.", x.Name)
	case err != nil:
		return apitypes.Errorf(apitypes.Unavailable, "twins.unconfirmed", "The machine at %s did not confirm the choice. Nothing was changed.",
			address).WithNext("Check that it runs this version of Posthouse under the name %s and can reach this office. "+
			"Or switch off the other machine.", x.Name)
	}
	return nil
}

// cancelChoice revokes the token of a choice, unless the chosen machine has used it.
func (ms *Members) cancelChoice(ctx context.Context, c twins.Choice) error {
	token, ok := c.OpenToken(ms.cl.state, ms.cl.Now())
	if !ok {
		return nil
	}
	_, err := ms.cl.Propose(ctx, &domain.RevokeToken{ID: token.ID})
	return err
}

// finishChoices revokes the key of each office for which a machine has been chosen, and completes the choice when that
// machine has rejoined. It is a task.Step.
func (ms *Members) finishChoices(ctx context.Context) (time.Duration, error) {
	cl := ms.cl
	var failure error
	for _, x := range cl.state.Members() {
		switch c := twins.Setting(x.ID).Get(cl.state); {
		case c.Stage != twins.Rejoining:
		case x.Key.String() != c.OldKey:
			failure = errors.Join(failure, ms.restoreRoles(ctx, x, c))
		case c.IsBinding(cl.state, x.ID, cl.Now()):
			failure = errors.Join(failure, ms.revokeSharedKey(ctx, x, c))
		}
	}
	return task.UntilWoken, failure
}

// revokeSharedKey is RevokeNode without the failover of the office's rooms.
func (ms *Members) revokeSharedKey(ctx context.Context, x *domain.Node, c twins.Choice) error {
	if err := ms.withdraw(ctx, x); err != nil {
		return err
	}
	if !c.IsKeyValid(ms.cl.state, x.ID) { // the command names no key, so a late one would revoke the new key
		return nil
	}
	_, err := ms.cl.Propose(ctx, &domain.RevokeNode{Node: x.ID})
	return err
}

// restoreRoles gives a rejoined office what the revocation has erased, and offers the other machine's mail.
func (ms *Members) restoreRoles(ctx context.Context, x *domain.Node, c twins.Choice) error {
	cl := ms.cl
	if x.Priority != c.Priority || x.MX != c.MX || x.ClientName != c.ClientName {
		if _, err := cl.Propose(ctx, &domain.UpdateNode{Node: x.ID, Priority: &c.Priority, MX: &c.MX, ClientName: &c.ClientName}); err != nil {
			return err
		}
	}
	return setting.Edit(ctx, cl.Company, func(changes map[string]string) error {
		key := twins.Setting(x.ID)
		current := key.Get(cl.state)
		if current.Stage != twins.Rejoining {
			return nil
		}
		maps.Copy(changes, current.Placements)
		current.Stage = twins.Offered
		return key.Put(changes, current)
	})
}

// twinMailConditions reports the machines that were not chosen and may have the only copy of some mail.
func (ms *Members) twinMailConditions(_ time.Time, add func(alerts.Condition)) {
	for _, x := range ms.cl.state.Members() {
		c, ok := twins.Unrecovered(ms.cl.state, x)
		if !ok {
			continue
		}
		alert := alerts.Warningf(alerts.TwinMail, x.Name, "The machine at %s, which was not chosen for the office %s, may have mail "+
			"that exists nowhere else.", apitypes.FormatList(c.Others), x.Name).WithSince(time.Unix(c.At, 0).UTC()).
			WithNext("Keep it running, and recover its mail: posthouse recover %s.", x.Name)
		if c.Stage == twins.Accepted {
			alert = alert.WithNext("It hands over that mail by itself while it is running. If this alert remains, check its status.")
		}
		decline := phrase.New("If you do not need that mail, run: posthouse office decline-twin %s.", x.Name)
		add(alert.WithNext("%v %v", alert.NextPhrase(), decline))
	}
}

func (ms *Members) findUnrecovered(name string) (*domain.Node, twins.Choice, error) {
	if err := ms.cl.CheckCanAdminister(); err != nil {
		return nil, twins.Choice{}, err
	}
	x, err := ms.cl.Company.NodeByName(name)
	if err != nil {
		return nil, twins.Choice{}, err
	}
	c, ok := twins.Unrecovered(ms.cl.state, x)
	if !ok {
		return nil, c, apitypes.Errorf(apitypes.Conflict, "twins.none", "No second machine of the office %s has mail to recover.", x.Name)
	}
	return x, c, nil
}

func (ms *Members) confirmDecline(_ context.Context, name string) (apitypes.Confirmation, error) {
	x, c, err := ms.findUnrecovered(name)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	return apitypes.Confirmf("Mail of the office %s that exists only on the machine at %s can then no longer be recovered.",
		x.Name, apitypes.FormatList(c.Others)).WithAction("Decline the mail").
		WithSuccess("The mail was declined. You can delete the machine at %s.", apitypes.FormatList(c.Others)), nil
}

// declineTwin implements api.DeclineTwin.
func (ms *Members) declineTwin(ctx context.Context, name string) error {
	x, c, err := ms.findUnrecovered(name)
	if err != nil {
		return err
	}
	if err := twins.Advance(ctx, ms.cl.Company, x.ID, twins.Declined, twins.Offered, twins.Accepted); err != nil {
		return err
	}
	return ms.cl.Company.RecordAudit(ctx,
		fmt.Sprintf("Declined the mail of the office %s on the machine at %s", x.Name, apitypes.FormatList(c.Others)))
}

// answerTwin implements join.Server.Twin. The key is all that authenticates the machine.
func (ms *Members) answerTwin(ctx context.Context, key mesh.KeyHash, q *join.Request) (join.TwinAnswer, func(*join.Session) error, error) {
	cl := ms.cl
	x, ok := cl.state.Node(q.Node)
	c := twins.Setting(q.Node).Get(cl.state)
	switch {
	case !ok || c.OldKey != key.String() || x.Member() && x.Key == key:
		return join.TwinAnswer{}, nil, nil
	case twins.IsRejoining(cl.state, x, cl.Now()):
		answer := join.TwinAnswer{Stage: string(c.Stage), Incarnation: x.Incarnation}
		if token, ok := c.OpenToken(cl.state, cl.Now()); ok {
			answer.Token = token.Public
		}
		return answer, nil, nil
	case !x.Member(): // the chosen machine is lost, so this one may rejoin like any revoked office
		return join.TwinAnswer{}, nil, nil
	case c.Stage == twins.Accepted && q.HasHandedOver:
		return join.TwinAnswer{Stage: string(twins.Recovered)}, nil, twins.Advance(ctx, cl.Company, x.ID, twins.Recovered, twins.Accepted)
	case c.Stage == twins.Recovered && !q.HasHandedOver: // a third machine
		return join.TwinAnswer{Stage: string(twins.Offered)}, nil, twins.Advance(ctx, cl.Company, x.ID, twins.Offered, twins.Recovered)
	case c.Stage == twins.Accepted:
		return join.TwinAnswer{Stage: string(c.Stage)}, func(s *join.Session) error {
			s.KeepOpen()
			return cl.d.Moves.ServeTwin(ctx, x.ID, s.Conn)
		}, nil
	}
	return join.TwinAnswer{Stage: string(c.Stage)}, nil, nil
}
