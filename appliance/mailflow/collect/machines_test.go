package collect

import (
	"strings"
	"testing"

	"posthouse/mesh/domain"
)

func TestNothingIsDeletedUntilAnotherOfficeAcceptsTheMachine(t *testing.T) {
	forEachProtocol(t, "", true, func(f *fixture) {
		f.hidesRetrieved = true
		f.isAlone = true
		f.put(1, "a")
		if last := f.run(3); !last.IsDeletionWaiting || last.Error != "" || f.retrievals != 1 {
			f.t.Errorf("after %d retrievals, the last run is %+v", f.retrievals, last)
		}
		f.expect("a", "a")

		f.isAlone = false
		f.run(1)
		f.expect("a", "")
	})
}

func TestAReceiptEndsWithItsQuarantine(t *testing.T) {
	forEachProtocol(t, "", false, func(f *fixture) {
		f.filter = func(string) (bool, error) { return true, nil }
		f.put(1, "a")
		f.run(1)
		f.filter = nil

		clear(f.quarantine) // an administrator has deleted it
		f.restartMaster()
		if last := f.run(2); last.Quarantined != 1 {
			f.t.Errorf("the last run is %+v", last)
		}

		f.master.Apply(&domain.RenewNode{Node: f.master.ID, Incarnation: 1})
		f.run(2)
		f.expect("a", "a")
	})
}

func TestARulesCopyLeavesOnce(t *testing.T) {
	for _, isCopying := range []bool{true, false} {
		forEachProtocol(t, "", false, func(f *fixture) {
			f.isQueueStuck = true
			f.isCopying = isCopying
			f.put(1, "a")
			f.run(2)

			f.queue = nil // the next master has another queue
			f.restartMaster()
			f.isQueueStuck = false
			f.run(2)
			f.expect("a", "a")
			if f.accepted["a"].WasCopied == isCopying {
				f.t.Errorf("the copy was waiting: %v, and the next master sends it: %v", isCopying, !f.accepted["a"].WasCopied)
			}
			if notes, err := New(f.home.Host(), Deps{}).readNotes(f.user.Mailbox, f.account.id(), ""); err != nil || len(notes) > 0 {
				f.t.Errorf("the notes are %v, %v", notes, err)
			}
		})
	}
}

func TestAnotherCandidateCollectsWhileTheMasterCannot(t *testing.T) {
	forEachProtocol(t, "", false, func(f *fixture) {
		f.fullDisk = f.master.ID
		if got := f.service.collector(); got != f.master.ID {
			f.t.Errorf("without another candidate, the collector is %v", got)
		}
		f.fullDisk = 0

		f.master.Apply(&domain.ReportVersion{Node: f.master.ID, Version: "1.3", Level: requiredLevel - 1})
		all, err := f.service.list(f.t.Context())
		if err != nil || !strings.Contains(all[0].LastRun.Error, "hq runs an older version") {
			f.t.Errorf("the list is %+v, %v", all[0].LastRun, err)
		}

		praha := f.master.AddOffice("praha", true)
		if got := f.service.collector(); got != praha.ID {
			f.t.Errorf("beside an older master, the collector is %v", got)
		}
	})
}
