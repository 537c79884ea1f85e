package restore

import (
	"context"
	"errors"
	"slices"

	"posthouse/appliance/cluster/stateorder"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/data/backup"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// If all offices were lost, the promoted one decides which users and settings the company has. A change that only
// another office's backup holds, such as an offboarding, is discarded.

// findOrder compares the company state in a lost office's backup with that in the other offices' backups in the
// request's folder. It returns nil if there are no other offices.
func (rs *Restorer) findOrder(ctx context.Context, r apitypes.RestoreRequest, lost *lostOffice) *apitypes.RestoreOrder {
	others := slices.DeleteFunc(placement.Offices(lost.company), func(x *domain.Node) bool { return x.ID == lost.self.ID })
	if len(others) == 0 {
		return nil
	}
	order := new(apitypes.RestoreOrder)
	var claims []stateorder.Claim
	isSeen := map[mesh.NodeID]bool{}
	for queue := append([]*domain.Node{lost.self}, others...); len(queue) > 0; queue = queue[1:] {
		x, state := queue[0], lost.company
		if isSeen[x.ID] {
			continue
		}
		if isSeen[x.ID] = true; x.ID != lost.self.ID {
			state = rs.stateInFolder(ctx, r, x.ID, lost.company)
		}
		if state == nil {
			order.Unchecked = append(order.Unchecked, x.Name)
			continue
		}
		claims = append(claims, stateorder.Claim{Position: stateorder.PositionOf(state), Office: x.Name, IsCandidate: x.Candidate()})
		first, newerBranch := stateorder.Rank(claims)
		order.First, order.NewerBranch = first.Office, newerBranch
		if first.Office == x.Name {
			queue = append(queue, placement.Offices(state)...) // offices may have joined since
		}
	}
	return order
}

// stateInFolder returns the company state in an office's backup as of the request's date, or nil if the request's
// folder has none that its key opens. company supplies the time zone.
func (rs *Restorer) stateInFolder(ctx context.Context, r apitypes.RestoreRequest, of mesh.NodeID, company *domain.Machine) *domain.Machine {
	point := restorePoint{of: of, dial: rs.dialFrom(r)}
	if r.AsOf != "" {
		list := rs.listPoints(ctx, []mesh.NodeID{of}, r, false)
		points, _ := list.onOrBefore(r.AsOf, part.CompanyReader{Machine: company}.TimeZone())
		if len(points) == 0 {
			return nil
		}
		point = points[0]
	}

	state, err := stateWithChanges(ctx, r, point)
	if err != nil && !errors.Is(err, backup.ErrNoBackup) {
		rs.Log.Warn("cannot read the company state in another office's backup", "node_id", of.String(), "err", err)
	}
	return state
}

func stateWithChanges(ctx context.Context, r apitypes.RestoreRequest, p restorePoint) (*domain.Machine, error) {
	src, err := p.open(ctx, r.Key)
	if err == nil && !r.IsEarlier() {
		src.changes, err = backup.FindTail(ctx, src.of, src.kept.At, src.dial)
	}
	if err != nil {
		return nil, err
	}

	office, err := openLost(ctx, src)
	if err != nil {
		return nil, err
	}
	return office.company, nil
}

// PromotionAdvice returns what an administrator must know before promoting this office. It is empty unless the office
// was restored from a backup and has had no master since.
func (rs *Restorer) PromotionAdvice() (advice []*phrase.Message) {
	for _, r := range rs.records.list() {
		if r.IsPending {
			advice = append(advice, r.Order.Advise(r.Office)...)
		}
	}
	return advice
}

// CheckPromotion returns an error if this office was restored from a backup, has had no master since, and is not the one
// to promote.
func (rs *Restorer) CheckPromotion() error {
	for _, r := range rs.records.list() {
		if r.IsPending {
			return r.Order.CheckPromotion(r.Office)
		}
	}
	return nil
}
