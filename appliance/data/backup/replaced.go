package backup

import (
	"context"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const restorePending = "pending"

// settingRestored is set for a lost machine whose users were given empty mailboxes. It holds "pending", and later the time (RFC
// 3339) at which its backup was restored.
var settingRestored = setting.Key[string]{Name: "backup.restored.", Codec: setting.Text, Owner: setting.Machine, IsReserved: true,
	Label: setting.Label{Name: "restore status", IsSecondary: true}}

// AwaitRestore records that users of a lost machine are about to get empty mailboxes, so that newer
// backups lack their mail. It does nothing if the company has never made backups.
func AwaitRestore(ctx context.Context, state *domain.Machine, lost mesh.NodeID,
	propose func(context.Context, domain.Body) (domain.Result, error)) (err error) {
	key := settingRestored.For(lost.String())
	if settingKey.Get(state) != "" && key.Get(state) != restorePending {
		_, err = propose(ctx, key.Command(restorePending))
	}
	return err
}

// MarkRestored returns the command that ends the wait that AwaitRestore began.
func MarkRestored(lost mesh.NodeID, at time.Time) domain.Body {
	return settingRestored.For(lost.String()).Command(at.UTC().Format(time.RFC3339Nano))
}

// RestoreOf returns when the backup of a lost machine was restored, or that this is still pending. Both results
// are zero for a machine that needed no restore.
func RestoreOf(state *domain.Machine, lost mesh.NodeID) (at time.Time, isPending bool) {
	value := settingRestored.For(lost.String()).Get(state)
	at, _ = time.Parse(time.RFC3339Nano, value)
	return at, value == restorePending
}

// MachineOf returns a node's ID if another current or former node has the same name, and otherwise "".
func MachineOf(state *domain.Machine, id mesh.NodeID) string {
	name := state.NodeName(id)
	if slices.ContainsFunc(state.Nodes(), func(x *domain.Node) bool { return x.ID != id && strings.EqualFold(x.Name, name) }) {
		return id.String()
	}
	return ""
}

// identifyMachines sets the Machine fields of an office's status.
func identifyMachines(state *domain.Machine, o apitypes.OfficeBackup) apitypes.OfficeBackup {
	if x, ok := state.NodeByName(o.Office); ok {
		o.Machine = MachineOf(state, x.ID)
	}
	for i, stored := range o.Stored {
		x, ok := state.Node(stored.Node)
		o.Stored[i].Machine, o.Stored[i].IsFormer = MachineOf(state, stored.Node), ok && !x.Member()
	}
	return o
}
