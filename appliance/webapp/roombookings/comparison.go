package roombookings

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/mailstore/calendars"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	// maxReportBytes is the size of the invitations after which a report ends. The next one has the rest.
	maxReportBytes = 2 << 20
	// The delay before a comparison is attempted again doubles between these bounds.
	minComparisonDelay, maxComparisonDelay = 2 * time.Second, 10 * time.Minute
	// comparisonNoticeDelay allows for a few attempts at the longest delay.
	comparisonNoticeDelay = 30 * time.Minute
)

// differencesQuery is limited to the users with the given IDs, unless there are none.
type differencesQuery struct {
	calendars.BookingQuery
	Users []string `json:"users,omitempty"`
}

func (q *differencesQuery) includes(user string) bool {
	return len(q.Users) == 0 || slices.Contains(q.Users, user)
}

type comparisonRequest struct {
	Users []string `json:"users"`
}

type comparisonResult struct {
	IsDone bool `json:"done"`
}

// A room's office makes differencesCall. An organizer's office makes comparisonCall to have it do so. The timeouts allow for
// reading all calendars of an office, and for a report on a slow line.
var (
	differencesCall = peer.Call[differencesQuery, calendars.Report]{Path: "/offices/calendars/differences", From: peer.AnyOffice,
		MaxBytes: 16 << 20, Timeout: 5 * time.Minute}
	comparisonCall = peer.Call[comparisonRequest, comparisonResult]{Path: "/offices/calendars/compare", From: peer.AnyOffice,
		MaxBytes: 4 << 20, Timeout: 10 * time.Minute}
)

// bookingComparer compares rooms' bookings with their organizers' calendars after either may have lost changes. See
// freebusy/DESIGN.md, "Recovery".
type bookingComparer struct {
	*Service
	wake task.Signal
	seen domain.Revision // of the last step if it left nothing due, or else zero

	mu         sync.Mutex
	isNotified bool // the next step must look at all mailboxes
	delay      time.Duration
	progress   map[mesh.MailboxID]*comparisonProgress // of the local mailboxes that are due
}

type comparisonProgress struct {
	began calendars.History
	since time.Time
	done  map[mesh.NodeID]bool // guarded by bookingComparer.mu
}

// notify starts an attempt now. It does not block.
func (c *bookingComparer) notify() {
	c.mu.Lock()
	c.delay, c.isNotified = 0, true
	c.mu.Unlock()
	c.wake.Notify()
}

var resources = domain.Select(IsResource)

// pending returns those of the users who are due and have yet to be compared with an office.
func (c *bookingComparer) pending(users []*domain.User, office mesh.NodeID) []*domain.User {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(users), func(u *domain.User) bool {
		return c.progress[u.Mailbox] == nil || c.progress[u.Mailbox].done[office]
	})
}

func (c *bookingComparer) markDone(office mesh.NodeID, users ...*domain.User) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, u := range users {
		c.progress[u.Mailbox].done[office] = true
	}
}

// findDue updates progress and returns the rooms and users that are due. isWaiting reports that others await their restore.
func (c *bookingComparer) findDue(ctx context.Context, all []*domain.User) (rooms, users []*domain.User, isWaiting bool, err error) {
	due := map[mesh.MailboxID]calendars.History{}
	for _, u := range all {
		if u.Home != c.h.Offices.Self() {
			continue
		}
		switch history, isDue, err := c.calendars().PendingComparison(u.Mailbox, u.HomeVersion); {
		case err != nil:
			return nil, nil, false, err
		case !isDue:
		case c.mailboxes.AwaitsRestore(ctx, u.Mailbox):
			isWaiting = true
		case IsResource(u):
			due[u.Mailbox], rooms = history, append(rooms, u)
		default:
			due[u.Mailbox], users = history, append(users, u)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.progress, func(m mesh.MailboxID, p *comparisonProgress) bool { return due[m] != p.began })
	for m, history := range due {
		if c.progress[m] == nil {
			c.progress[m] = &comparisonProgress{began: history, since: time.Now(), done: map[mesh.NodeID]bool{}}
		}
	}
	return rooms, users, isWaiting, nil
}

// conditions names the offices that have delayed a comparison for long. An unreachable office has its own alert.
func (c *bookingComparer) conditions(_ time.Time, add func(alerts.Condition)) {
	var names []string
	for _, office := range c.state.Members() {
		if (office.ID == c.h.Offices.Self() || c.h.Offices.IsReachable(office.ID)) && c.isOverdue(office.ID) {
			names = append(names, office.Name)
		}
	}
	if len(names) > 0 {
		add(alerts.Noticef(alerts.BookingsNotCompared, "",
			"Room bookings have not been compared with %s since a restore, failover or move, so a room may be booked twice.",
			apitypes.FormatList(names)).
			WithNext("Finish any restore. If this persists, check the logs of the offices."))
	}
}

func (c *bookingComparer) isOverdue(office mesh.NodeID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.progress {
		if !p.done[office] && time.Since(p.since) > comparisonNoticeDelay {
			return true
		}
	}
	return false
}

// step implements task.Step. An office that does not respond is asked again later.
func (c *bookingComparer) step(ctx context.Context) (time.Duration, error) {
	c.mu.Lock()
	if c.isNotified {
		c.seen, c.isNotified = 0, false
	}
	c.mu.Unlock()
	changes := c.state.UserChanges(c.seen, 0)
	all := changes.Users
	if c.seen = 0; len(c.state.Selected(resources)) == 0 {
		all = nil // nothing is due without rooms
	} else if slices.ContainsFunc(all, IsResource) { // it may be the first
		all = c.state.Users()
	}
	rooms, users, isOpen, err := c.findDue(ctx, all)
	if err != nil {
		return 0, err
	}
	if len(rooms)+len(users) > 0 {
		isOpen = !c.compareDue(ctx, rooms, users) || isOpen
	}
	if !isOpen {
		c.seen = changes.Revision
		return task.UntilWoken, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.delay = min(max(2*c.delay, minComparisonDelay), maxComparisonDelay)
	return c.delay, nil
}

// compareDue reports whether all rooms and users have been compared with all offices.
func (c *bookingComparer) compareDue(ctx context.Context, rooms, users []*domain.User) bool {
	limited, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if c.h.Company.WaitUntilCaughtUp(limited) != nil { // a restored office may not know who has moved since its backup
		return false
	}
	offices, all := c.state.Members(), c.state.Users()
	c.compareRooms(ctx, rooms, offices)
	for _, office := range offices {
		var q comparisonRequest
		pending := c.pending(users, office.ID)
		for _, u := range pending {
			q.Users = append(q.Users, u.ID.String())
		}
		if len(pending) > 0 && slices.ContainsFunc(all, func(u *domain.User) bool { return u.Home == office.ID && IsResource(u) }) {
			if result, err := comparisonCall.Local(c.serveComparison).Do(ctx, c.h.Offices, office.ID, q); !c.succeeded(err) || !result.IsDone {
				continue
			}
		}
		c.markDone(office.ID, pending...)
	}
	isDone := true
	for _, u := range slices.Concat(rooms, users) {
		isOpen := slices.ContainsFunc(offices, func(office *domain.Node) bool { return len(c.pending([]*domain.User{u}, office.ID)) > 0 })
		c.mu.Lock()
		began := c.progress[u.Mailbox].began
		c.mu.Unlock()
		if isOpen || !c.succeeded(c.calendars().FinishComparison(ctx, u.Mailbox, began)) {
			isDone = false
			continue
		}
		c.mu.Lock()
		delete(c.progress, u.Mailbox)
		c.mu.Unlock()
	}
	return isDone
}

// succeeded reports whether err is nil, and logs it unless it is an expected obstacle.
func (c *bookingComparer) succeeded(err error) bool {
	if err != nil && !errors.Is(err, peer.ErrOffline) && !errors.Is(err, context.Canceled) {
		c.h.Log.Warn("cannot compare room bookings yet", "err", err)
	}
	return err == nil
}

// begin starts the comparisons of some rooms. It omits those that fail, such as a room that is being moved.
func (c *bookingComparer) begin(ctx context.Context, rooms []*domain.User, from time.Time) map[*domain.User]*calendars.Comparison {
	all := map[*domain.User]*calendars.Comparison{}
	for _, room := range rooms {
		if comparison, err := c.calendars().BeginComparison(ctx, room.Mailbox, from); c.succeeded(err) {
			all[room] = comparison
		}
	}
	return all
}

// homeOf returns the home of the user with an ID, or 0.
func (c *bookingComparer) homeOf(user string) mesh.NodeID {
	if id, err := mesh.ParseID(user); err == nil {
		if u, ok := c.state.User(id); ok {
			return u.Home
		}
	}
	return 0
}

// ask adds the bookings of an office's users to q, and returns the office's report or nil.
func (c *bookingComparer) ask(
	ctx context.Context, office mesh.NodeID, q differencesQuery, rooms []*calendars.Comparison,
) *calendars.Source {
	source := &calendars.Source{Hosts: func(user string) bool { return c.homeOf(user) == office },
		IsTrusted: office == c.h.Offices.Self() || c.h.Offices.IsCandidate(office)}
	q.Rooms = map[string]map[string]calendars.HeldBooking{}
	for _, room := range rooms {
		q.Rooms[room.Room] = maps.Clone(room.Bookings)
		maps.DeleteFunc(q.Rooms[room.Room], func(_ string, b calendars.HeldBooking) bool {
			return !source.Hosts(b.User) || !q.includes(b.User)
		})
	}
	var err error
	if source.Report, err = differencesCall.Local(c.serveDifferences).Do(ctx, c.h.Offices, office, q); !c.succeeded(err) {
		return nil
	}
	return source
}

// compareRooms compares rooms that are due with all calendars. It applies the reports together, because a meeting at one office
// may need the time of a booking that another office has canceled.
func (c *bookingComparer) compareRooms(ctx context.Context, rooms []*domain.User, offices []*domain.Node) {
	q := differencesQuery{BookingQuery: calendars.BookingQuery{From: c.h.Now()}}
	comparisons, reports := c.begin(ctx, rooms, q.From), map[mesh.NodeID]*calendars.Source{}
	for _, office := range offices {
		var asked []*calendars.Comparison
		for _, room := range c.pending(rooms, office.ID) {
			if comparisons[room] != nil {
				asked = append(asked, comparisons[room])
			}
		}
		if len(asked) == 0 {
			continue
		}
		if source := c.ask(ctx, office.ID, q, asked); source != nil {
			reports[office.ID] = source
		}
	}
	for room, comparison := range comparisons {
		isComplete := func(office mesh.NodeID) bool { return reports[office] != nil && !reports[office].IsPartial }
		comparison.IsUnconfirmed = func(user string) bool {
			home := c.homeOf(user)
			return home != 0 && !isComplete(home) && len(c.pending([]*domain.User{room}, home)) > 0
		}
		unsettled, err := comparison.Apply(ctx, slices.Collect(maps.Values(reports)))
		if !c.succeeded(err) {
			continue
		}
		for office, source := range reports {
			if isComplete(office) && !slices.Contains(unsettled, source) {
				c.markDone(office, room)
			}
		}
	}
}

// serveComparison compares this office's rooms with the calendars of some of the caller's users.
func (c *bookingComparer) serveComparison(ctx context.Context, from peer.Caller, q comparisonRequest) (result comparisonResult, _ error) {
	if err := c.h.Lifecycle.CheckStarted(); err != nil {
		return result, err
	}
	result.IsDone = !slices.ContainsFunc(q.Users, func(user string) bool { return c.homeOf(user) != from.Office })
	var rooms []*domain.User
	for _, u := range c.state.Users() {
		// A room that awaits its restore compares all calendars afterward.
		if u.Home != c.h.Offices.Self() || !IsResource(u) || c.mailboxes.AwaitsRestore(ctx, u.Mailbox) {
			continue
		}
		history, isDue, err := c.calendars().PendingComparison(u.Mailbox, u.HomeVersion)
		c.mu.Lock()
		p := c.progress[u.Mailbox]
		isBusy := isDue && (p == nil || p.began != history || !p.done[from.Office])
		c.mu.Unlock()
		if !c.succeeded(err) || isBusy { // the room's own comparison goes first, because only it restores a booking's age
			result.IsDone = false
		} else {
			rooms = append(rooms, u)
		}
	}
	query := differencesQuery{BookingQuery: calendars.BookingQuery{From: c.h.Now()}, Users: q.Users}
	comparisons := slices.Collect(maps.Values(c.begin(ctx, rooms, query.From)))
	if result.IsDone = result.IsDone && len(comparisons) == len(rooms); len(comparisons) == 0 {
		return result, nil
	}
	source := c.ask(ctx, from.Office, query, comparisons)
	if source == nil {
		return comparisonResult{}, nil
	}
	for _, comparison := range comparisons {
		unsettled, err := comparison.Apply(ctx, []*calendars.Source{source})
		result.IsDone = c.succeeded(err) && len(unsettled) == 0 && !source.IsPartial && result.IsDone
	}
	return result, nil
}

// serveDifferences reports where this office's calendars disagree with rooms that the caller hosts.
func (c *bookingComparer) serveDifferences(ctx context.Context, from peer.Caller, q differencesQuery) (report calendars.Report, _ error) {
	if err := c.h.Lifecycle.CheckStarted(); err != nil {
		return report, err
	}
	all, rooms, size := c.state.Users(), 0, 0
	for _, u := range all {
		if _, isAsked := q.Rooms[u.ID.String()]; isAsked && u.Home == from.Office && IsResource(u) {
			rooms++
		}
	}
	if rooms == 0 || rooms != len(q.Rooms) {
		return report, peer.ErrForbidden
	}
	for _, u := range all {
		if u.Home != c.h.Offices.Self() || IsResource(u) || !q.includes(u.ID.String()) {
			continue
		}
		if c.mailboxes.AwaitsRestore(ctx, u.Mailbox) { // an empty mailbox is no evidence that a meeting is gone
			report.IsPartial = true
			continue
		}
		differences, err := c.calendars().FindDifferences(ctx, u.Mailbox, q.BookingQuery)
		if !c.succeeded(err) {
			report.IsPartial = true
			continue
		}
		for _, d := range differences {
			if size > maxReportBytes {
				report.IsPartial = true
				return report, nil
			}
			report.Differences, size = append(report.Differences, d), size+len(d.Invitation)
		}
	}
	return report, ctx.Err()
}
