package recovery

import (
	"context"
	"fmt"
	"time"

	"posthouse/appliance/cluster/twins"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
)

// twinTime is how long a recovery waits for the machine that was not chosen. That machine may be off, and only one
// recovery runs at a time.
const twinTime = 3 * time.Minute

// recoverTwin lets the machine that was not chosen hand over its mail, and waits for that.
func (p *plan) recoverTwin(ctx context.Context) error {
	if err := twins.Advance(ctx, p.Company, p.lost.ID, twins.Accepted, twins.Offered); err != nil {
		return err
	}
	err := p.Company.RecordAudit(ctx, fmt.Sprintf("Accepted the mail of the office %s from the machine at %s", p.Office, p.twin))
	if err != nil {
		return err
	}
	deadline := time.Now().Add(twinTime)
	return poll(ctx, func() (bool, error) {
		stage := twins.Setting(p.lost.ID).Get(p.Company.State()).Stage
		if stage == twins.Recovered {
			p.advise(phrase.New("Switch off the machine at %s and delete it.", p.twin).String())
			p.advise(phrase.New("Any external mail from its queue is on hold, because it may already have been sent. "+
				"Review it at the office %s with posthouse queue list, then release or delete it.", p.Office).String())
		}
		if stage == twins.Accepted && time.Now().After(deadline) {
			return true, apitypes.Errorf(apitypes.Unavailable, "recovery.twin",
				"The machine at %s has not handed over all of its mail yet.", p.twin).
				WithNext("It continues by itself while it is running. Its status shows any error.")
		}
		return stage != twins.Accepted, nil
	})
}
