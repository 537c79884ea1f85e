// Package audit keeps the audit log: who changed what, when and from where. It records the changes to the company
// configuration and the actions that features report, copies the entries to every master candidate, and searches them.
// "The audit log" in appliance/admin/DESIGN.md explains the design.
package audit

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// Deps holds what the audit log needs from other features.
type Deps struct {
	// Describe returns the text of a command as an apitypes.Event has it, or "" for a routine command.
	Describe func(*domain.Machine, domain.Entry) string
	// ActorOf returns an administrator's role and office.
	ActorOf func(*domain.Admin) apitypes.Actor
}

// Log is the audit log at one office. It is safe for concurrent use.
type Log struct {
	h part.Host
	d Deps

	actions               atomic.Uint32 // since the start
	collectWake, copyWake task.Signal
	// collecting is a lock that is held while collect runs. It guards wasCandidate.
	collecting   chan struct{}
	wasCandidate bool // at the previous call of collect

	mu           sync.Mutex
	proposals    map[mesh.ID]proposal
	pending      []change
	isJournalDue bool                   // the journal may have commands that are neither stored nor pending
	copied       map[mesh.NodeID]string // the last position that each candidate has confirmed
	volumeDay    int64
	volumes      map[origin]int // bytes stored on volumeDay
}

// New returns the audit log of one office.
func New(h part.Host, d Deps) *Log {
	return &Log{h: h, d: d, collecting: make(chan struct{}, 1), proposals: map[mesh.ID]proposal{},
		isJournalDue: true, copied: map[mesh.NodeID]string{}}
}

// Part returns the search operation and the tasks that store, copy and expire entries.
func (l *Log) Part() part.Part {
	return part.Part{
		Name: "audit", OnChange: l.enqueue, OnPeerUp: l.recheck, Conditions: l.reportFloods,
		Ops:   []api.Route{api.SearchAudit.Handle(l.search)},
		Calls: []peer.Endpoint{copyCall.Handle(l.h.Offices, l.serveCopy)},
		Tasks: []task.Task{
			{Name: "audit log", Wake: &l.collectWake, Step: task.Every(time.Minute, l.collect)},
			{Name: "audit log copies", Wake: &l.copyWake, Step: l.sendCopies},
			{Name: "audit log cleanup", Delay: time.Hour, Step: task.Every(time.Hour, l.cleanUp)},
		},
	}
}

// Record adds an entry for an action that is not a change to the company configuration, with the client address in ctx. It
// returns once the entry is on disk.
func (l *Log) Record(ctx context.Context, actor, text string) error {
	return l.record(ctx, actor, text, 0)
}

// RecordConfidential is Record for an action of the caller in ctx that only the readers of the audit log may learn of.
func (l *Log) RecordConfidential(ctx context.Context, text string) error {
	return l.record(ctx, l.h.Company.ActorName(ctx), text, confidentialIndex)
}

func (l *Log) record(ctx context.Context, actor, text string, index uint64) error {
	e := entry{Time: l.h.Now().UnixMilli(), Office: l.h.Offices.Self(), ID: identity.NewID(), Index: index, Actor: actor, Text: text,
		From: apitypes.ClientFromContext(ctx), Request: apitypes.RequestFromContext(ctx)}
	binary.BigEndian.PutUint32(e.ID[:], -l.actions.Add(1)) // orders the actions of one millisecond
	// The action has happened, so a client must not be able to suppress the entry by disconnecting.
	if err := l.store(context.WithoutCancel(ctx), []entry{e}, nil); err != nil {
		l.logEntry(&e)
		return fmt.Errorf("write the audit log: %w", err)
	}
	return nil
}

// logEntry writes an entry to the process log, and so to the system journal.
func (l *Log) logEntry(e *entry) {
	text, _, _ := l.present(e)
	l.h.Log.Info("audit", "by", e.Actor, "from", e.From, "text", text, "details", e.Details)
}

func (l *Log) isCandidate() bool { return l.h.Offices.IsCandidate(l.h.Offices.Self()) }
