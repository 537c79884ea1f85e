// Package upgrade converts the rows and publications of earlier releases to their current formats. It alone reads those
// formats, and each feature's own code stores the result. A format that is read without conversion stays with its feature.
//
// The steps run at every start, which includes the first after a restore, and then every minute: another office's
// publication can arrive at any time, and this office can become a master candidate. None of the rows belongs to a
// mailbox, so no move, failover or restore of a mailbox brings any.
package upgrade

import (
	"context"
	"errors"
	"fmt"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// Declared lists the formats that the package converts.
var Declared = setting.Declare(imageRows, detailRows, publishedActions, sendRows)

// Deps holds the features that store the converted data. All fields are required.
type Deps struct {
	Audit  Audit
	Outbox Outbox
	// AllowImages stores that a sender's remote images are always shown.
	AllowImages func(t *rows.Tx, m mesh.MailboxID, sender string)
}

// Service converts the data of one office.
type Service struct {
	h part.Host
	d Deps

	detailsIndex uint64                   // the state's index at which the details were last carried over
	actionHashes map[mesh.NodeID][32]byte // of each office's publication, once it is carried over
}

// New returns a Service.
func New(h part.Host, d Deps) *Service {
	return &Service{h: h, d: d, actionHashes: map[mesh.NodeID][32]byte{}}
}

// Part returns the task that runs the steps.
func (s *Service) Part() part.Part {
	return part.Part{
		Name:  "upgrade",
		Tasks: []task.Task{{Name: "conversion of old data", Step: task.Every(time.Minute, s.runSteps)}},
	}
}

// step is one conversion. It must be repeatable, also after a crash, and cheap if there is nothing to convert.
type step struct {
	name string
	run  func(context.Context) error
}

// steps returns the conversions in the order in which they run. docs/stored.md lists them.
func (s *Service) steps() []step {
	return []step{
		{"senders whose images are shown", s.convertImageRows},
		{"details of changes", s.convertDetails},
		{"published actions", s.convertActions},
		{"messages in their undo period", s.convertSendRows}, // last, because it may wait for another office
	}
}

// runSteps runs every step, even if an earlier one fails.
func (s *Service) runSteps(ctx context.Context) error {
	var failures []error
	for _, step := range s.steps() {
		if err := step.run(ctx); err != nil {
			failures = append(failures, fmt.Errorf("convert the %s: %w", step.name, err))
		}
	}
	return errors.Join(failures...)
}
