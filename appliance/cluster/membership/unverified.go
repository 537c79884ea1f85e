package membership

import (
	"context"
	"slices"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// isOpenToUnverified reports whether an unverified office needs a method to stay a member and show its code.
func isOpenToUnverified(method string) bool {
	return slices.Contains([]string{callHello, callStanding, callState, callCommand, CallSign, CallReach}, method)
}

// unverifiedOperations are those that an unverified office offers: joining, diagnosis and the care of its own machine.
var unverifiedOperations = []api.Operation{
	api.Init, api.Join, api.SuggestJoin, api.ProbeJoinAddress, api.Follow,
	api.Status, api.MeshHealth, api.OfficeHealth, api.AcknowledgeAlerts, api.SearchLog, api.DiskSpace, api.Settings, api.Filter,
	api.Queue, api.FindQueued, api.OfficeQueue, api.QueueRetry, api.QueueHold, api.QueueRelease, api.QueueDelete,
	api.Machine, api.Updates, api.OfficeUpdate, api.CheckForUpdates, api.StartUpdate, api.Restarts, api.OfficeRestart, api.RestartOffice,
	api.CACertificate, api.Certificates, api.Logo, api.ManualPages,
}

// CheckOffered refuses all other operations while this office is unverified, unless another office calls them. It does not
// keep the machine's owner from reading the domain state on the disk.
func (cl *Cluster) CheckOffered(ctx context.Context, o api.Operation) error {
	if !cl.state.IsUnverified(cl.id()) || api.PeerFromContext(ctx) != 0 || slices.Contains(unverifiedOperations, o) {
		return nil
	}
	return apitypes.Errorf(apitypes.Denied, "node.unverified", "This is not available until the code of this office has been compared.").
		WithNext("Give the code from this office's status to a company administrator.")
}
