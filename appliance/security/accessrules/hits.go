package accessrules

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/task"
)

// saveDelay bounds both the rate of writes and the hits that a crash loses.
const saveDelay = time.Minute

// hitsFile is the JSON form of an office's hit counts.
type hitsFile struct {
	Version int                            `json:"version"` // always 1
	Rules   map[string]apitypes.AccessHits `json:"rules"`   // by rule ID
}

type hitCounter struct {
	changed task.Signal

	mu     sync.Mutex
	byRule map[string]apitypes.AccessHits
}

func sumHits(a, b apitypes.AccessHits) apitypes.AccessHits {
	if b.Last.After(a.Last) {
		a.Last = b.Last
	}
	a.Count = max(a.Count, a.Count+b.Count) // an office's false report must not overflow the sum
	return a
}

func (c *hitCounter) add(id string, h apitypes.AccessHits) {
	c.mu.Lock()
	c.byRule[id] = sumHits(c.byRule[id], h)
	c.mu.Unlock()
	c.changed.Notify()
}

// snapshot returns a copy of the counts, without those of removed rules.
func (c *hitCounter) snapshot(d *document) map[string]apitypes.AccessHits {
	exists := map[string]bool{}
	for i := range d.rules {
		exists[d.rules[i].id()] = true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := maps.Clone(c.byRule)
	maps.DeleteFunc(counts, func(id string, _ apitypes.AccessHits) bool { return !exists[id] && !d.isDamaged })
	return counts
}

func (s *Service) hitsPath() string { return filepath.Join(s.h.Config.DataDir, "access-hits.json") }

// persistHits loads the counts, and saves them shortly after they change and when the node stops.
func (s *Service) persistHits(ctx context.Context) error {
	var file hitsFile
	data, err := s.h.Env.Files.Read(s.hitsPath())
	if err == nil {
		err = json.Unmarshal(data, &file)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.h.Log.Warn("cannot read the hit counts of the access rules; counting from zero", "err", err)
	}
	for id, h := range file.Rules {
		s.hits.add(id, h)
	}
	for {
		select {
		case <-s.hits.changed.C():
		case <-ctx.Done():
			if len(s.hits.changed.C()) > 0 {
				s.saveHits()
			}
			return nil
		}
		select {
		case <-time.After(saveDelay):
		case <-ctx.Done():
		}
		s.saveHits()
	}
}

func (s *Service) saveHits() {
	data, err := json.Marshal(hitsFile{1, s.hits.snapshot(s.current().document)})
	if err == nil {
		err = s.h.Env.Files.Write(s.hitsPath(), data, 0o600)
	}
	if err != nil {
		s.h.Log.Warn("cannot save the hit counts of the access rules", "err", err)
	}
}

func (s *Service) localHits(context.Context) (map[string]apitypes.AccessHits, error) {
	return s.hits.snapshot(s.current().document), nil
}

// listRules implements api.AccessRules.
func (s *Service) listRules(ctx context.Context) (list apitypes.AccessRules, err error) {
	set := s.current()
	list.Rules = make([]apitypes.AccessRule, len(set.rules))
	for i := range set.rules {
		list.Rules[i] = set.export(i)
	}
	if len(list.Rules) == 0 {
		return list, nil
	}
	list.Unreachable, err = api.CallAll(ctx, s.h.Offices, api.OfficeTimeout, api.OfficeAccessHits.Call, s.localHits,
		func(_ string, hits map[string]apitypes.AccessHits) {
			for i := range list.Rules {
				r := &list.Rules[i]
				sum := sumHits(apitypes.AccessHits{Count: r.Hits, Last: r.LastHit}, hits[r.ID])
				r.Hits, r.LastHit = sum.Count, sum.Last.In(set.zone)
			}
		})
	if s.h.Company.CheckCanAdminister() != nil { // a branch-only office asks no other
		for _, x := range set.state.Members() {
			if x.ID != s.h.Offices.Self() {
				list.Unreachable = append(list.Unreachable, x.Name)
			}
		}
	}
	slices.Sort(list.Unreachable)
	return list, err
}
