package apitypes

import (
	"strings"
	"time"
)

// ContinuousUntil returns the time of the last change that is stored beside a backup from LatestStored, or the zero time if there
// is none.
func (b Backup) ContinuousUntil(latest OfficeBackup) (until time.Time) {
	for _, keeper := range b.Offices {
		for _, stored := range keeper.Stored {
			isSameMachine := strings.EqualFold(stored.Office, latest.Office) && stored.Machine == latest.Machine
			if isSameMachine && stored.ContinuousAt.After(latest.At) && stored.ContinuousAt.After(until) {
				until = stored.ContinuousAt
			}
		}
	}
	return until
}
