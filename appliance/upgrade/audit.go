package upgrade

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	// detailsPrefix is followed by a command's index.
	detailsPrefix = "audit/changes/"
	actionsKind   = "audit"
	actionsName   = actionsKind + "/events"
)

var (
	// detailRows are the details of changes as 1.1 and 1.2 store them. They are carried over and left in place.
	detailRows = setting.Row{Name: detailsPrefix}
	// publishedActions are an office's latest actions, as 1.1 and 1.2 publish them. They are carried over and left in place.
	publishedActions = setting.Publication{Name: actionsKind, IsForCandidates: true}
)

// Audit is the audit log. Its methods store nothing twice.
type Audit interface {
	// ImportDetails adds details, by the command's ID, to the changes that are still in the journal of the domain state.
	ImportDetails(context.Context, map[mesh.ID][]string) error
	// ImportActions adds an office's actions. It returns false if it does not accept them now.
	ImportActions(context.Context, *domain.Node, []apitypes.Event) (bool, error)
}

// convertDetails carries over the details of changes. It does so again when the state has changed, because a
// branch-only office stores the other offices' changes only once it becomes a candidate.
func (s *Service) convertDetails(ctx context.Context) error {
	index, _ := s.h.Company.State().Applied()
	if index == s.detailsIndex {
		return nil
	}

	details := map[mesh.ID][]string{}
	err := s.h.Store.Rows().Scan(detailsPrefix, func(_ string, value []byte) bool {
		var row struct {
			Command mesh.ID  `cbor:"2,keyasint"` // a promotion can replace the command at the row's index
			Details []string `cbor:"3,keyasint"`
		}
		if cbor.Unmarshal(value, &row) == nil {
			details[row.Command] = row.Details
		}
		return true
	})
	if err != nil {
		return err
	}

	if len(details) > 0 {
		if err := s.d.Audit.ImportDetails(ctx, details); err != nil {
			return err
		}
	}
	s.detailsIndex = index
	return nil
}

// convertActions carries over the publications that have arrived or changed.
func (s *Service) convertActions(ctx context.Context) error {
	for _, office := range s.h.Company.State().Members() {
		publication, _ := s.h.Store.Publisher().Get(office.ID, actionsName)
		hash := sha256.Sum256(publication.Data)
		if publication.Data == nil || hash == s.actionHashes[office.ID] {
			continue
		}

		actions, err := decodeActions(publication.Data)
		if err != nil {
			s.h.Log.Warn("cannot decode an office's audit events", "peer", office.Name, "err", err)
		}
		isStored, err := s.d.Audit.ImportActions(ctx, office, actions)
		if err != nil {
			return fmt.Errorf("office %s: %w", office.Name, err)
		}
		if isStored {
			s.actionHashes[office.ID] = hash
		}
	}
	return nil
}

// decodeActions returns the actions of a publication. With an error, it returns those that it could decode.
func decodeActions(data []byte) (actions []apitypes.Event, err error) {
	var list struct {
		Events []struct {
			Time  int64  `cbor:"1,keyasint"` // Unix seconds
			Text  string `cbor:"2,keyasint"`
			Actor string `cbor:"3,keyasint"`
		} `cbor:"2,keyasint"`
	}
	err = cbor.Unmarshal(data, &list)
	for _, e := range list.Events {
		actions = append(actions, apitypes.Event{At: time.Unix(e.Time, 0), Text: e.Text, By: e.Actor})
	}
	return actions, err
}
