package hosted

import (
	"testing"

	"posthouse/appliance/core/part/parttest"
	"posthouse/mailstore"
	"posthouse/mesh/domain"
)

// A mailbox has only 4,096 epochs, which the product of its moves and the company's rollbacks would exceed.
func TestEachRollbackCountsOnceForTheEpochs(t *testing.T) {
	const rollbacks, version = 26, 10
	hq := parttest.NewOffice(t)
	ms := New(hq.Host(), Deps{})
	before := ms.epochs(version)

	self, _ := hq.State.Node(hq.ID)
	hq.Apply(&domain.RenewNode{Node: hq.ID, Incarnation: self.Incarnation + rollbacks})
	if got := ms.epochs(version) - before; got != rollbacks*mailstore.EpochsPerRollback {
		t.Errorf("%d rollbacks add %d epochs", rollbacks, got)
	}
}
