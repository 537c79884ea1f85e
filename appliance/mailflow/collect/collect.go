// Package collect fetches mail from mailboxes at providers. The master fetches, and the home of the receiving mailbox
// records what has arrived. ../DESIGN.md explains why nothing is lost or doubled.
package collect

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/url"
	"strings"
	"sync"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/mailstore/imapfetch"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

const (
	maxAccounts = 100
	maxPieces   = 12
	// workers is the number of mailboxes that are fetched at once, so that a silent server does not hold up the others.
	workers = 4
)

var (
	// accountsKey holds the collected mailboxes as a JSON array.
	accountsKey = setting.Key[[]account]{Name: "collect.mailboxes.", Codec: setting.JSON[[]account](), Pieces: setting.Numbered(maxPieces),
		Label: setting.Label{Name: "collected mailboxes", IsSecondary: true}}
	// passwords holds the password of a collected mailbox. The suffix is a hash of its protocol, host and user name.
	passwords = setting.Secret{Name: "collect.password.", Owner: "collected mailbox",
		Label: setting.Label{Name: "collected mailboxes", IsSecondary: true},
		AfterTheft: setting.Advice{Subject: passwordOwner,
			Text: "Change the password of the collected mailbox %s at its provider, and enter the new one in Posthouse."}}
)

// Declared lists what the package stores.
var Declared = setting.Declare(accountsKey, passwords, collectedRows, quarantineRows, initialIDRows, identityRows, repeatRows)

// account is the stored form of apitypes.CollectedMailbox.
type account struct {
	Name            string  `json:"name"`
	Server          string  `json:"server"`
	User            string  `json:"user"`
	Fingerprint     string  `json:"fingerprint,omitempty"`
	To              mesh.ID `json:"to"`
	IntervalMinutes int     `json:"interval_minutes"`
	Delete          bool    `json:"delete,omitempty"`
	Disabled        bool    `json:"disabled,omitempty"`
	// Since is when the mail at the provider was last declared old, in Unix milliseconds, or 0.
	Since int64 `json:"since,omitempty"`
}

// id identifies the mailbox at the provider. It stays the same if the account is removed and added again.
func (a account) id() string {
	server := a.Server
	if u, err := url.Parse(a.Server); err == nil {
		server = strings.TrimSuffix(u.Scheme, "s") + "://" + u.Hostname()
	}
	sum := sha256.Sum256([]byte(strings.ToLower(server + "\x00" + a.User)))
	return hex.EncodeToString(sum[:8])
}

// messageID returns the key of a UID, which is also the ID of the first message with that UID. It is the same at every
// office and in every run.
func messageID(accountID, uid string) transport.MessageID {
	sum := sha256.Sum256([]byte("collected\x00" + accountID + "\x00" + uid))
	return transport.MessageID(sum[:16])
}

func passwordOwner(state *domain.Machine, secret setting.Secret) (name string, isInUse bool) {
	for _, a := range accountsKey.Get(state) {
		if strings.HasSuffix(secret.Name, a.id()) {
			return a.Name, true
		}
	}
	return "", false
}

// QueuedMessage is queueadmin.QueuedMessage.
type QueuedMessage = struct{ IsQuarantined bool }

// Deps holds what a Service needs from other features.
type Deps struct {
	// Accept passes a message through the filter and the rules into the queue.
	Accept func(ctx context.Context, env *transport.Envelope, to transport.Recipient, text io.Reader) (isQuarantined bool, err error)
	// QueuedMessages returns the messages in this office's queue and quarantine.
	QueuedMessages func(context.Context) (map[transport.MessageID]QueuedMessage, error)
	// IsDiskFull reports whether this or another office accepts no mail for lack of space. It may be nil.
	IsDiskFull func(mesh.NodeID) bool
	// IsLive reports whether a mailbox is hosted here and has all of its data.
	IsLive func(context.Context, mesh.MailboxID) (bool, error)
}

// Service collects mail at the master, and keeps the receipts of this office's mailboxes. It is safe for concurrent use.
type Service struct {
	h     part.Host
	d     Deps
	state *domain.Machine
	wake  [workers]task.Signal

	mu     sync.Mutex
	jobs   map[string]*job   // by account ID
	trials map[string]*trial // by account ID, until a run has succeeded
}

// New returns a Service.
func New(h part.Host, d Deps) *Service {
	return &Service{h: h, d: d, state: h.Company.State(), jobs: map[string]*job{}, trials: map[string]*trial{}}
}

// Part returns the operations, tasks and alerts to register with the node.
func (s *Service) Part() part.Part {
	p := part.Part{
		Name:        "collect",
		Securing:    part.NothingToSecure("only administrators change it"),
		OnArrival:   s.arrive,
		SeesOldMail: true,
		Ops: []api.Route{
			api.CollectedMailboxes.Handle(s.list),
			api.AddCollectedMailbox.HandleWithConfirmation(s.confirmSaving, atMaster(s, api.AddCollectedMailbox, s.add)),
			api.ChangeCollectedMailbox.HandleWithConfirmation(s.confirmSaving, atMaster(s, api.ChangeCollectedMailbox, s.change)),
			api.RemoveCollectedMailbox.HandleWithConfirmation(s.confirmRemoval, api.NoResult(s.remove)),
			api.CollectNow.Handle(atMaster(s, api.CollectNow, api.NoResult(s.collectNow))),
		},
		Calls: []peer.Endpoint{
			receiptsCall.Handle(s.h.Offices, s.serveReceipts),
			matchCall.Handle(s.h.Offices, s.serveMatch),
			identifyCall.Handle(s.h.Offices, s.serveIdentify),
			oldCall.Handle(s.h.Offices, s.serveOld),
			runsCall.Handle(s.h.Offices, s.serveRuns),
		},
		MailboxRows: func(m mesh.MailboxID) []string { return []string{receiptRows(m)} },
		References:  &part.References{Kinds: []apitypes.ReferenceKind{apitypes.RefCollectedMailbox}, InCompany: s.references},
		OnChange:    func(domain.Change) { s.wakeWorkers() },
		Conditions:  s.conditions,
		Tasks:       []task.Task{{Name: "start of mail collection", AtMaster: true, Step: s.becomeMaster}},
	}
	for i := range workers {
		p.Tasks = append(p.Tasks, task.Task{Name: fmt.Sprintf("mail collector %d", i+1), Wake: &s.wake[i], Step: s.step})
	}
	return p
}

func (s *Service) references() (refs []part.Reference) {
	for _, a := range accountsKey.Get(s.state) {
		if _, ok := s.state.UserOrDeleted(a.To); ok {
			key := apitypes.ReferenceKey{Kind: apitypes.RefCollectedMailbox, ID: a.id()}
			refs = append(refs, part.Reference{TargetID: a.To, Reference: apitypes.Reference{ReferenceKey: key, Label: a.Name}})
		}
	}
	return refs
}

func (s *Service) open(ctx context.Context, a account, password string) (imapfetch.Inbox, error) {
	fetcher := imapfetch.New(imapfetch.Deps{Dial: s.h.Env.DialSearch, Now: s.h.Now, Roots: s.h.Env.OldServerRoots,
		MaxMessage: s.h.Company.MaxMessageBytes})
	return fetcher.OpenInbox(ctx, imapfetch.Source{URL: a.Server, Login: a.User, Password: password, Fingerprint: a.Fingerprint})
}
