package simtest

import (
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
)

// addAuditEntries records an action and a change at plzen, which later events may remove or restore.
func (l *lifecycle) addAuditEntries() {
	company := l.w.Office("plzen").process().node.Company()
	l.must(company.RecordAuditAs(Ctx(), "inspector", "Inspected the fixture"))
	_, err := company.ProposeAs(Ctx(), "inspector", &domain.SetSettings{Values: map[string]string{"test.inspection": "passed"}})
	l.must(err)
}

// checkAuditLog checks that every master candidate has those entries, each exactly once.
func (l *lifecycle) checkAuditLog() {
	for _, name := range l.officesExcept() {
		office := l.w.Office(name)
		if !office.sees(name).Candidate {
			continue
		}
		for _, words := range []string{"inspector fixture", "inspector none passed"} {
			l.w.Until(name+" has one audit entry for: "+words, 2*time.Minute, func() bool {
				list, err := api.SearchAudit.Call(Ctx(), office.API(), apitypes.AuditSearch{Words: words})
				return err == nil && len(list.Entries) == 1
			})
		}
	}
}
