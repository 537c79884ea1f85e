package failover

import (
	"context"
	"fmt"
	"slices"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/diskstate"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// acceptedRisks lists the node IDs of the offices for which an administrator has accepted that their mail has no copy. The master
// removes an office once it has a copy, so that the loss of that copy is reported.
var acceptedRisks = setting.Key[[]string]{Name: "accepted-risks", Codec: setting.List(" "),
	Label: setting.Label{Name: "offices whose mail needs no copy", IsSecondary: true}}

// Declared lists what the package stores.
var Declared = setting.Declare(acceptedRisks, automaticDelays, lastAutomatic, publishedReport)

func isRiskAccepted(state *domain.Machine, office mesh.NodeID) bool {
	return slices.Contains(acceptedRisks.Get(state), office.String()) && !diskstate.CanLock(state, office)
}

// copyState says whether an office's mail has a copy on another machine. It follows from the configuration: replicas and
// backups that are configured but fail have their own alerts.
type copyState int

const (
	hasCopy copyState = iota // or there is no mail to copy
	hasNoCopy
	hasLostCopy // the office that should store the copy is gone
)

func (s *Service) copiesOf(x *domain.Node) copyState {
	state := s.Company.State()
	if _, hosted := state.UserCount(x.ID); hosted == 0 || !x.Member() {
		return hasCopy
	}
	return s.configuredCopies(x)
}

// configuredCopies is copiesOf for an office that has mail.
func (s *Service) configuredCopies(x *domain.Node) copyState {
	state := s.Company.State()
	to, place := backup.DestinationOf(state), replicas.PlacementOf(state, x.ID).Office
	switch {
	case to.IsRemote, to.Folder != "" && s.reportOf(x.ID).LocalFolder != to.Folder,
		replicas.IsEnabled(state) && place != 0 && !replicas.IsLost(state, place):
		return hasCopy
	case to.IsLost, replicas.IsEnabled(state) && !hasOtherCandidate(state, x.ID) && hasFormerOffice(state):
		return hasLostCopy
	}
	return hasNoCopy
}

func hasFormerOffice(state *domain.Machine) bool {
	return slices.ContainsFunc(state.Nodes(), func(x *domain.Node) bool { return !x.Member() && !state.IsRelay(x.ID) })
}

// copyConditions names the offices whose mail has no copy on another machine, unless an administrator has accepted that.
func (s *Service) copyConditions(now time.Time, add func(alerts.Condition)) {
	if s.Lifecycle.CheckStarted() != nil {
		return
	}
	state := s.Company.State()
	var names []string
	for _, x := range state.Members() {
		switch copies := s.copiesOf(x); {
		case copies == hasCopy || isRiskAccepted(state, x.ID):
		case diskstate.CanLock(state, x.ID):
			add(alerts.Warningf(alerts.CopyLost, x.Name, "The mail at the encrypted office %s has no copy, so a lost key would lose it.", x.Name).
				WithNext("Turn on replicas, and add a master candidate that can store them.").WithSince(now))
		case copies == hasLostCopy:
			add(alerts.Warningf(alerts.CopyLost, x.Name,
				"The mail at the office %s no longer has a copy, because no other office is left to store its replicas or backups.", x.Name).
				WithNext("Add a master candidate, or back up to another machine. To accept the risk, run: posthouse office accept-risk %s.", x.Name).
				WithSince(now))
		default:
			names = append(names, x.Name)
		}
	}
	if len(names) == 0 {
		return
	}

	c := alerts.Noticef(alerts.NoCopy, "", "Mail has no copy on another machine at these offices: %s.", apitypes.FormatList(names)).
		WithNext("Turn on replicas, or back up to another machine. To accept the risk, run: posthouse office accept-risk OFFICE.")
	if replicas.IsEnabled(state) {
		c = c.WithNext("Add a master candidate, or back up to another machine. To accept the risk, run: posthouse office accept-risk %s.",
			names[0])
	}
	add(c.WithSince(now))
}

// checkFolder publishes whether the backup folder is on this machine. It looks again later, because mounts can change.
func (s *Service) checkFolder(ctx context.Context) (next time.Duration, err error) {
	folder := backup.DestinationOf(s.Company.State()).Folder
	if next = 10 * time.Minute; folder == "" {
		return task.UntilWoken, nil
	} else if backup.IsNetworkFolder(folder) {
		folder = ""
	}
	if folder != s.reportOf(s.Offices.Self()).LocalFolder {
		err = s.updateReport(ctx, func(r *report) { r.LocalFolder = folder })
	}
	return next, err
}

// acceptRisk implements api.AcceptRisk.
func (s *Service) acceptRisk(ctx context.Context, r apitypes.RiskAcceptance) error {
	if err := s.Company.CheckCanAdminister(); err != nil {
		return err
	}
	x, err := placement.ByName(s.Company, r.Office)
	if err != nil {
		return err
	}
	if !r.Undo && diskstate.CanLock(s.Company.State(), x.ID) {
		return apitypes.Errorf(apitypes.Conflict, "encryption.replicas", "%s is encrypted, so its mail must have a copy.", x.Name).
			WithNext("Turn on replicas, and add a master candidate that can store them.")
	}
	if !r.Undo && s.configuredCopies(x) == hasCopy {
		return apitypes.Errorf(apitypes.Conflict, "risk.none", "The mail at the office %s has a copy, so there is no risk to accept.", x.Name)
	}
	var isChanged bool
	err = acceptedRisks.Update(ctx, s.Company, func(ids *[]string) error {
		i := slices.Index(*ids, x.ID.String())
		if isChanged = r.Undo == (i >= 0); isChanged && r.Undo {
			*ids = slices.Delete(*ids, i, i+1)
		} else if isChanged {
			*ids = append(*ids, x.ID.String())
		}
		return nil
	})
	switch {
	case err != nil || !isChanged:
		return err
	case r.Undo:
		return s.Company.RecordAudit(ctx, fmt.Sprintf("No longer accepts that the mail at the office %s has no copy", x.Name))
	}
	return s.Company.RecordAudit(ctx, fmt.Sprintf("Accepted that the mail at the office %s has no copy", x.Name))
}

// obsoleteRisks returns the change that removes the offices from acceptedRisks that have a copy or were removed.
func (s *Service) obsoleteRisks() map[string]string {
	state := s.Company.State()
	var kept []string
	for _, x := range state.Members() {
		if isRiskAccepted(state, x.ID) && s.configuredCopies(x) != hasCopy {
			kept = append(kept, x.ID.String())
		}
	}
	changes := map[string]string{}
	if len(kept) == len(acceptedRisks.Get(state)) || acceptedRisks.Put(changes, kept) != nil {
		return nil
	}
	return changes
}
