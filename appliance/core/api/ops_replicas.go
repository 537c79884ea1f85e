package api

import "posthouse/appliance/core/apitypes"

var (
	// Replicas returns, for every office, where the replicas of its mailboxes are stored, their
	// state and lag, and the result of their last verification (drill).
	Replicas = newRead[apitypes.Replicas]("replicas", domainAdmin)
	// ChangeReplicas turns the replication of mailboxes to other offices on or off. Turning it on
	// requires every office to run a version that supports replicas.
	ChangeReplicas = newOp[apitypes.ReplicasChange, apitypes.Replicas]("replicas/change", companyAdmin, destructive)
	// PlaceReplicas chooses the office that stores the replicas of an office's mailboxes.
	PlaceReplicas = newOp[apitypes.ReplicaPlacement, apitypes.Replicas]("replicas/place", companyAdmin, harmless)
	// ResetReplicas deletes an office's diverged replicas, so that its mailboxes are copied again. A
	// diverged replica may have changes that its mailbox lacks. The request is the name of the office
	// that hosts the mailboxes. The response is the number of replicas deleted.
	ResetReplicas = newOp[string, int]("replicas/reset", companyAdmin, destructive)
	// AcceptRisk stops the alerts that an office's mail has no copy on another machine, or resumes them. The
	// acceptance ends when the office gets such a copy.
	AcceptRisk = newOp[apitypes.RiskAcceptance, None]("replicas/accept-risk", companyAdmin, harmless)
	// VerifyReplicas starts a drill at every reachable office. A drill compares mailboxes with their
	// replicas, repairs differences and checks backup files. Use Replicas to follow the progress.
	VerifyReplicas = newOp[None, apitypes.DrillStart]("replicas/verify", companyAdmin, harmless)
	// PlanFailover reports what failing over an office's mailboxes to their replicas would do. It
	// changes nothing. The request is the office name.
	PlanFailover = newOp[string, apitypes.Failover]("failover/plan", companyAdmin, readOnly)
	// FailOver makes the replicas of a lost office's mailboxes the live mailboxes. It can be repeated
	// after an interruption.
	FailOver = newOp[apitypes.FailoverRequest, apitypes.Failover]("failover", companyAdmin, destructive)
	// AutoFailovers returns, for every office, whether the master fails it over by itself, and advice on that choice.
	AutoFailovers = newRead[[]apitypes.AutoFailover]("failover/automatic", companyAdmin)
	// SetAutoFailover turns the automatic failover of an office on or off. Turning it on requires replicas, and version 1.6
	// at all offices.
	SetAutoFailover = newOp[apitypes.AutoFailoverChange, apitypes.AutoFailover]("failover/automatic/set", companyAdmin, harmless)
	// OfficeReplicas describes the mailbox replicas that this office sends and stores. Internal:
	// used between offices.
	OfficeReplicas = newRead[apitypes.OfficeReplicas]("replicas/here", companyAdmin)
	// Protection returns the totals of each office's replicas and the time of its last backup. It is cached for 6 seconds
	// per office, or until an office goes down or returns, so it can be polled.
	Protection = newRead[apitypes.Protection]("protection", domainAdmin)
	// OfficeCopies returns the totals of the copies that this office sends and stores. Internal: used between offices.
	OfficeCopies = newRead[apitypes.OfficeCopies]("protection/here", companyAdmin)
	// VerifyOfficeReplicas starts a drill at this office, which compares its mailboxes with their
	// replicas. Internal: used between offices.
	VerifyOfficeReplicas = newOp[None, None]("replicas/verify/here", companyAdmin, harmless)
	// PrepareOfficeReplicas prepares mailbox replicas at this office for a failover. For each
	// replica, it returns an empty string or the reason why the replica cannot be used. Internal:
	// used between offices.
	PrepareOfficeReplicas = newOp[[]apitypes.ReplicaRef, []string]("replicas/prepare/here", companyAdmin, confirmedByCaller)
	// DiscardOfficeReplicas deletes the diverged replicas among those listed, at this office, and
	// returns the number deleted. A diverged replica may have changes that its mailbox lacks.
	// Internal: used between offices.
	DiscardOfficeReplicas = newOp[[]apitypes.ReplicaRef, int]("replicas/discard/here", companyAdmin, confirmedByCaller)
)
