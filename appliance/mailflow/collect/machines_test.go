package collect

import (
	"testing"

	"posthouse/appliance/core/part"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

func TestNothingIsDeletedUntilAnotherOfficeAcceptsTheMachine(t *testing.T) {
	forEachProtocol(t, "", true, func(f *fixture) {
		f.HidesRetrieved = true
		f.isAlone = true
		f.Put(1, "a")
		if last := f.run(3); !last.IsDeletionWaiting || last.Error != "" || f.Retrievals != 1 {
			f.t.Errorf("after %d retrievals, the last run is %+v", f.Retrievals, last)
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
		f.Put(1, "a")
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

func TestContentThatTheHomeHasForgottenArrivesOnce(t *testing.T) {
	forEachProtocol(t, "", false, func(f *fixture) {
		f.Put(1, "a")
		f.Put(2, "a") // an identical message is no repeat while both are listed
		f.run(2)

		listed := f.accepted["a"]
		forgotten := listed
		forgotten.ID = transport.MessageID{1}
		for env, isRepeat := range map[*transport.Envelope]bool{&listed: false, &forgotten: true} {
			a := part.Arrival{Envelope: env, Recipient: &transport.Recipient{Mailbox: f.user.Mailbox}}
			f.must(New(f.home.Host(), Deps{}).dropRepeat(f.t.Context(), &a))
			if a.Done != isRepeat {
				f.t.Errorf("%v is dropped: %t", env.ID, a.Done)
			}
		}
	})
}

func TestForgottenContentDoesNotConfirmAReusedID(t *testing.T) {
	forEachProtocol(t, "", true, func(f *fixture) {
		f.isQueueStuck = true
		f.Put(1, "new")
		f.run(1)

		forgotten := f.accepted["new"]
		forgotten.Digest = "other"
		a := part.Arrival{Envelope: &forgotten, Recipient: &transport.Recipient{Mailbox: f.user.Mailbox}}
		f.must(New(f.home.Host(), Deps{}).dropRepeat(f.t.Context(), &a))
		for _, isStored := range []bool{false, true} {
			if isStored {
				f.deliver(queuedMessage{forgotten.ID, "Subject: forgotten\r\n\r\nText\r\n"})
			}
			isRenamed, err := Renamed(f.home.Host(), f.user.Mailbox)
			f.must(err)
			if isRenamed(f.accepted["new"].ID) != isStored || isRenamed(transport.MessageID{1}) {
				f.t.Errorf("a former home's ID is misjudged; stored: %t", isStored)
			}
		}
		f.isQueueStuck = false
		f.run(2)
		f.expect("forgotten new", "")
	})
}

func TestAnotherCandidateCollectsWhileTheMasterCannot(t *testing.T) {
	forEachProtocol(t, "", false, func(f *fixture) {
		f.fullDisk = f.master.ID
		if got := f.service.collector(); got != f.master.ID {
			f.t.Errorf("without another candidate, the collector is %v", got)
		}

		praha := f.master.AddOffice("praha", true)
		if got := f.service.collector(); got != praha.ID {
			f.t.Errorf("beside a master with a full disk, the collector is %v", got)
		}
	})
}
