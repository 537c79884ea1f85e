package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/data/backup"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// This file chooses the restore point for a request with a date.

// restorePoint is one state of an office's backup at one destination.
type restorePoint struct {
	of        mesh.NodeID
	at        time.Time
	dial      backup.Dial // reads this point
	isDamaged bool
}

// open reads the point's summary and checks the key.
func (p restorePoint) open(ctx context.Context, key string) (keptBackup, error) {
	ctx, cancel := context.WithTimeout(ctx, api.OfficeTimeout)
	defer cancel()
	kept, err := backup.Describe(ctx, p.of, p.dial)
	if err == nil && len(kept.Files) == 0 {
		err = backup.ErrNoBackup // pruned since it was listed
	}
	if err != nil {
		return keptBackup{}, fmt.Errorf("read the restore point: %w", err)
	}
	return keptBackup{of: p.of, kept: kept, dial: p.dial, key: key, isDamaged: p.isDamaged}, kept.CheckKey(key)
}

// openState is open, and also returns the company configuration in the point.
func (p restorePoint) openState(ctx context.Context, key string) (keptBackup, *domain.Machine, error) {
	src, err := p.open(ctx, key)
	if err != nil {
		return src, nil, err
	}
	office, err := openLost(ctx, src)
	if err != nil {
		return src, nil, err
	}
	return src, office.company, nil
}

// pointsAt returns the points of an office at one destination. Without restore points, the latest backup is the only one.
func pointsAt(ctx context.Context, of mesh.NodeID, dial backup.Dial) (points []restorePoint, err error) {
	latest, err := backup.Describe(ctx, of, dial)
	if err != nil {
		return nil, err
	}
	kept, err := backup.ListPoints(ctx, of, dial)
	if err != nil {
		return nil, err
	}
	for _, p := range kept {
		points = append(points, restorePoint{of, p.At, backup.AtPoint(dial, p.ID), p.IsDamaged})
	}
	if len(latest.Files) > 0 && (len(kept) == 0 || latest.At.After(kept[len(kept)-1].At)) {
		points = append(points, restorePoint{of: of, at: latest.At, dial: dial})
	}
	return points, nil
}

// pointList holds restore points, newest first.
type pointList struct {
	points      []restorePoint
	unreachable []string // the offices that may store others
}

// listPoints returns the points of some offices in r.From, unless it is "", and at all offices and in the
// company's bucket if asksOffices is set. With r.Before, it asks only r.From, because an intruder may have changed the others.
func (rs *Restorer) listPoints(ctx context.Context, offices []mesh.NodeID, r apitypes.RestoreRequest, asksOffices bool) (list pointList) {
	type destination struct {
		name   string
		dial   backup.Dial
		points []restorePoint
		failed bool
	}
	var all []*destination
	if r.From != "" {
		all = append(all, &destination{name: r.From, dial: rs.dialFrom(r)})
	}
	for _, x := range rs.storages() {
		if asksOffices && r.Before.IsZero() {
			all = append(all, &destination{name: x.name, dial: x.dial, failed: x.isUnreachable})
		}
	}
	var asking sync.WaitGroup
	for _, d := range all {
		asking.Go(func() {
			limited, cancel := limitListing(ctx, d.name, api.OfficeTimeout/2) // the request may come from another office, which waits no longer
			defer cancel()
			if d.name == r.From { // it has responded already, and checking the points in a folder takes longer with each file
				limited = ctx
			}
			for i := 0; i < len(offices) && !d.failed; i++ {
				points, err := pointsAt(limited, offices[i], d.dial)
				d.points, d.failed = append(d.points, points...), err != nil
			}
		})
	}
	asking.Wait()
	for _, d := range all {
		if list.points = append(list.points, d.points...); d.failed {
			list.unreachable = append(list.unreachable, d.name)
		}
	}
	slices.SortStableFunc(list.points, func(a, b restorePoint) int { return b.at.Compare(a.at) })
	return list
}

// endOfDay returns the first instant after a day, such as 2026-12-18, in a time zone.
func endOfDay(day string, zone *time.Location) (time.Time, error) {
	t, err := time.Parse(time.DateOnly, day)
	if err != nil {
		return t, apitypes.Errorf(apitypes.Usage, "restore.date", "%s is not a date. Use the format 2026-12-18.", day)
	}
	return time.Date(t.Year(), t.Month(), t.Day()+1, 0, 0, 0, 0, zone), nil
}

// onOrBefore returns the points up to the end of a day, or an error that lists the days that have one.
func (l pointList) onOrBefore(day string, zone *time.Location) ([]restorePoint, error) {
	end, err := endOfDay(day, zone)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(l.points, func(p restorePoint) bool { return p.at.Before(end) }); i >= 0 {
		return l.points[i:], nil
	}
	e := apitypes.Errorf(apitypes.NotFound, "restore.too-early", "There is no restore point on or before %s.", day)
	var days []string
	for _, p := range slices.Backward(l.points) {
		days = append(days, p.at.In(zone).Format(time.DateOnly))
	}
	if len(days) > 0 {
		e = e.WithText("%v Restore points exist for these days: %s.", e.TextPhrase(), strings.Join(slices.Compact(days), ", "))
	}
	return nil, l.withUnreachable(e)
}

func (l pointList) withUnreachable(e *apitypes.Error) error {
	if len(l.unreachable) > 0 {
		e = e.WithText("%v No response from %s.", e.TextPhrase(), apitypes.FormatList(l.unreachable))
	}
	return e
}

// nodesNamed returns the current and former offices with a name, or the one whose node ID is given as the name.
func (rs *Restorer) nodesNamed(name string) (ids []mesh.NodeID) {
	for _, x := range rs.Company.State().Nodes() {
		if strings.EqualFold(x.Name, name) || strings.EqualFold(x.ID.String(), name) {
			ids = append(ids, x.ID)
		}
	}
	return ids
}

// officeAsOf returns the point that a request's date selects for an office whose latest backup is given.
func (rs *Restorer) officeAsOf(ctx context.Context, r apitypes.RestoreRequest, latest keptBackup) (keptBackup, error) {
	offices, zone := []mesh.NodeID{latest.of}, rs.Company.TimeZone()
	x, isOurs := rs.Company.State().Node(latest.of)
	if isOurs && !strings.EqualFold(r.Office, x.ID.String()) {
		offices = rs.nodesNamed(x.Name) // a replacement machine has another ID
	}
	list := rs.listPoints(ctx, offices, r, r.From == "")
	if !isOurs { // only the backup knows the company's time zone
		var company *domain.Machine
		err := backup.ErrNoBackup
		for i := 0; i < len(list.points) && err != nil; i++ {
			_, company, err = list.points[i].openState(ctx, r.Key)
		}
		if err != nil {
			return keptBackup{}, err
		}
		zone = part.CompanyReader{Machine: company}.TimeZone()
	}
	points, err := list.onOrBefore(r.AsOf, zone)
	if err != nil {
		return keptBackup{}, err
	}
	src, err := points[0].open(ctx, r.Key)
	src.kept.At = src.kept.At.In(zone)
	return src, err
}

// mailboxAsOf returns the mailbox that a request's user had on its date, and the point that holds it.
func (rs *Restorer) mailboxAsOf(ctx context.Context, r apitypes.RestoreRequest) (m mesh.MailboxID, src keptBackup, err error) {
	zone := rs.Company.TimeZone()
	end, err := endOfDay(r.AsOf, zone)
	if err != nil {
		return m, src, err
	}
	// The mail of an address's previous owner goes to another user only if the request says so.
	u, isKnown := rs.Company.State().Login(r.User)
	isKnown = isKnown && (r.To == "" || time.UnixMilli(int64(u.Created)).Before(end))
	var offices []mesh.NodeID
	for _, x := range rs.Company.State().Nodes() {
		if !isKnown || x.ID == u.Home || slices.Contains(u.Before, x.ID) {
			offices = append(offices, x.ID)
		}
	}
	list := rs.listPoints(ctx, offices, r, r.From == "")
	points, err := list.onOrBefore(r.AsOf, zone)
	if err != nil {
		return m, src, err
	}
	if isKnown {
		m = u.Mailbox
	} else {
		m, err = findAddress(ctx, points, r.Key, r.User)
	}
	if err == nil {
		current, _ := rs.Company.State().UserByMailbox(m)
		src, err = findMailbox(ctx, points, r.Key, m, current, rs.nodesNamed(r.Office))
	}
	if errors.Is(err, errNotInPoints) {
		e := apitypes.Errorf(apitypes.NotFound, "restore.none", "No restore point on or before %s contains the mailbox of %s.", r.AsOf, r.User)
		if isKnown && r.To == "" {
			e.NextStep = "Choose a later date. If a deleted user had this address on that day, specify the user who receives the mail."
		}
		err = list.withUnreachable(e)
	}
	src.kept.At = src.kept.At.In(zone)
	return m, src, err
}

var errNotInPoints = errors.New("no restore point contains the mailbox")

// findAddress returns the mailbox of the last user who had an address in points, which are newest first.
func findAddress(ctx context.Context, points []restorePoint, key, address string) (mesh.MailboxID, error) {
	var firstErr error
	for _, p := range points {
		_, company, err := p.openState(ctx, key)
		if firstErr = cmp.Or(firstErr, err); err != nil {
			continue // other offices had the same users
		}
		if u, ok := company.Login(address); ok {
			return u.Mailbox, nil
		}
	}
	return mesh.MailboxID{}, cmp.Or(firstErr, errNotInPoints)
}

// findMailbox returns the point with the latest state of a mailbox among points, which are newest first.
// Only a point of the office that hosted the mailbox counts, never one that holds a replica. Home versions
// decide between offices, because a former home that was cut off continues to back up. However, the newest
// point of the preferred offices wins if it hosted the mailbox.
//
// current is the mailbox's user now, or nil. An unreadable point is an error, because it may be the right one,
// unless another office's point has the current home version.
func findMailbox(ctx context.Context, points []restorePoint, key string, m mesh.MailboxID, current *domain.User, preferred []mesh.NodeID) (
	keptBackup, error) {
	if i := slices.IndexFunc(points, func(p restorePoint) bool { return slices.Contains(preferred, p.of) }); i >= 0 {
		if src, err := findMailbox(ctx, points[i:i+1], key, m, current, nil); !errors.Is(err, errNotInPoints) {
			return src, err
		}
	}
	var best keptBackup
	var bestVersion uint64
	var firstErr error
	isDone := map[mesh.NodeID]bool{} // no older point of the office can be better
	for _, p := range points {
		if isDone[p.of] {
			continue
		}
		src, company, err := p.openState(ctx, key)
		if best.of != 0 && errors.Is(err, backup.ErrWrongKey) {
			continue // from before the key was replaced
		} else if err != nil {
			firstErr, isDone[p.of] = cmp.Or(firstErr, err), true
			continue
		}
		u, exists := company.UserByMailbox(m)
		if exists && current != nil && u.Home == p.of && current.Home == p.of && u.HomeVersion == current.HomeVersion {
			return src, nil
		}
		if exists && u.Home == p.of && (best.of == 0 || u.HomeVersion > bestVersion) {
			best, bestVersion = src, u.HomeVersion
		}
		isDone[p.of] = best.of != 0 && (!exists || u.HomeVersion <= bestVersion)
	}
	if firstErr != nil || best.of == 0 {
		return keptBackup{}, cmp.Or(firstErr, errNotInPoints)
	}
	return best, nil
}
