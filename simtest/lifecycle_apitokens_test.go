package simtest

import (
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// Eva is an administrator with an API token. A second account has a token and no mailbox.
func TestLifecycleAPITokens(t *testing.T) {
	runLifecycle(t, 0, func(l *lifecycle) {
		appoint := func(name, user string) tokenScript {
			l.must(api.CreateAdministrator.Do(Ctx(), l.admin(),
				apitypes.AdministratorChange{Name: name, Password: "another long secret", Role: apitypes.DomainAdmin, User: &user}))
			return l.w.addAPIToken(name, "sync", 30)
		}
		eva, service := appoint("eva", l.address(l.eva)), appoint("service", "")
		expect := func(s tokenScript, isValid bool) {
			l.t.Helper()
			for _, o := range l.w.members() {
				if isValid {
					s.at(o).expect("status", "", 200, "")
				} else {
					s.at(o).expect("status", "", 403, revokedToken)
				}
			}
		}
		// The other tests check the rest of the company after these events.
		after := func(e lifecycleEvent, isValid bool) {
			l.t.Helper()
			l.history = append(l.history, e.name)
			e.happen(l)
			l.settle()
			expect(eva, isValid)
			expect(service, true)
		}
		after(renameUser, true)
		after(renameDomain, true)
		after(restoreOffice, true)
		after(offboardUser, false)
		after(undoOffboarding, false)
		eva = l.w.addAPIToken("eva", "sync", 30)
		expect(eva, true)
		after(deleteUser, false)
		after(restoreUser, false)
		old := eva
		eva = appoint("eva", l.address(l.eva))
		expect(old, false)
		expect(eva, true)

		stolen := l.officesExcept("hq", l.eva.home)[0]
		l.w.Kill(stolen)
		l.w.Until("the theft is reported", 2*time.Minute, func() bool { return api.ReportStolen.Do(Ctx(), l.admin(), stolen) == nil })
		l.checkCollectionAfterTheft(stolen)
		for admin, s := range map[string]tokenScript{"eva": eva, "service": service} {
			l.w.awaitNoAPIToken(admin)
			s.expect("status", "", 403, revokedToken)
		}
	})
}
