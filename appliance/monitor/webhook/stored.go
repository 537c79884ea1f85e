package webhook

import (
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/laststatus"
	"posthouse/appliance/monitor/alertmail"
)

// storedState is the part of the task's state that outlasts a restart.
type storedState struct {
	Version      uint64          `json:"version"` // of the secret
	Reported     []alerts.Stored `json:"reported,omitempty"`
	Queue        []storedCall    `json:"queue,omitempty"`
	FailingSince time.Time       `json:"failing_since,omitzero"`
}

type storedCall struct {
	Alert      alerts.Stored `json:"alert"`
	IsResolved bool          `json:"resolved,omitempty"`
	IsSilent   bool          `json:"silent,omitempty"`
	Due        time.Time     `json:"due"`
}

const stateKey laststatus.Key[storedState] = "webhook"

func (s *Service) save() {
	stored := storedState{Version: s.version, Reported: s.tracker.Reported(), FailingSince: s.failingSince}
	for _, n := range s.queue {
		stored.Queue = append(stored.Queue, storedCall{Alert: n.Stored(), IsResolved: n.IsResolved, IsSilent: n.isSilent, Due: n.due})
	}
	stateKey.Set(s.h.LastStatus, stored)
}

func (s *Service) restore() {
	stored := stateKey.Get(s.h.LastStatus)
	s.version = stored.Version
	s.tracker = alertmail.Restore(stored.Reported, s.h.Now())
	s.failingSince = stored.FailingSince

	for _, call := range stored.Queue {
		alert := alertmail.Alert{Condition: call.Alert.Restore(), IsResolved: call.IsResolved}
		s.queue = append(s.queue, notification{Alert: alert, due: call.Due, isSilent: call.IsSilent})
	}
}
