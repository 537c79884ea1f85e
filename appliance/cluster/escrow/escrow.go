// Package escrow keeps the keys of encrypted offices at the candidates. The master releases its half of a key to a locked
// office at that office's last address, or after an administrator's approval. Package cryptdir has the disk's side.
package escrow

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/cryptdir"
	"posthouse/appliance/core/diskstate"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// diskKeys holds an encrypted machine's recovery key and the master's half of it, as a JSON enrollment.
var diskKeys = setting.Secret{Name: "disk.key.", Owner: setting.Machine, Level: 9, IsRecreated: true,
	Label:      setting.Label{Name: "disk key"},
	AfterTheft: setting.Advice{Text: "The thief has the key of the disk at %s. Replace that office's machine, which creates a new key."}}

// Declared lists what the package stores.
var Declared = setting.Declare(diskKeys, diskstate.Records)

var enrollCall = peer.Call[peer.Raw, peer.None]{Path: "/offices/escrow/enroll", From: peer.AnyOffice, MaxBytes: 1 << 10,
	Timeout: time.Minute}

// enrollment is what an office entrusts to the candidates, and the content of diskKeys.
type enrollment struct {
	Recovery     cryptdir.Key  `json:"recovery"`
	Half         cryptdir.Half `json:"half"`
	UnlockingKey string        `json:"unlocking_key"`
	IsKeyOnDisk  bool          `json:"key_on_disk"`
}

// Mesh is what the Service needs from the node's membership.
type Mesh interface {
	// Candidates returns the candidates, with the addresses at which this office can dial them.
	Candidates() []cryptdir.Candidate
	// SourceAddr returns the IP address of an office's current direct connection. It is invalid if there is none.
	SourceAddr(mesh.NodeID) netip.Addr
}

// Service is both ends of the escrow at a running office.
type Service struct {
	h     part.Host
	state *domain.Machine
	mesh  Mesh
	dir   cryptdir.Dir

	// enrolledFor is the number of the candidates' key at the last enrollment. A promotion changes it. Only maintain uses it.
	enrolledFor uint64

	// refusedAt maps a mesh.NodeID to the time.Time of the last request that refuse has answered.
	refusedAt sync.Map
}

// New returns the Service of an office, whether or not it is encrypted.
func New(h part.Host, m Mesh) *Service {
	return &Service{h: h, state: h.Company.State(), mesh: m, dir: cryptdir.New(h.Env, h.Config)}
}

// Part returns the operations, calls, tasks and alerts.
func (s *Service) Part() part.Part {
	var changed task.Signal
	step := task.Every(recheck, func(ctx context.Context) error { return errors.Join(s.maintain(ctx), s.observe(ctx)) })

	return part.Part{
		Name: "escrow",
		Ops: []api.Route{
			api.ShowDiskKey.Handle(s.show),
			api.ConfirmDiskKey.Handle(api.NoResult(s.confirm)),
			api.ApproveUnlock.HandleWithConfirmation(confirmApproval, api.NoResult(s.approve)),
		},
		Calls:    []peer.Endpoint{enrollCall.Handle(s.h.Offices, s.serveEnroll)},
		Tasks:    []task.Task{{Name: "escrow of disk keys", Wake: &changed, Step: step}},
		OnPeerUp: func(mesh.NodeID) { changed.Notify() },
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Nodes|domain.Values|domain.Secrets) != 0 {
				changed.Notify()
			}
		},
		Conditions: s.conditions,
	}
}

// Enrollment returns this office's secret argument for Enroll, or nil if its disk is plain.
func (s *Service) Enrollment() ([]byte, error) {
	if !s.h.Config.IsEncrypted() {
		return nil, nil
	}

	file, fileErr := s.dir.Read()
	recovery, recoveryErr := s.dir.Key()
	unlocking, keyErr := unlockingKey(file)
	if err := errors.Join(fileErr, recoveryErr, keyErr); err != nil {
		return nil, err
	}

	return json.Marshal(enrollment{
		Recovery:     recovery,
		Half:         recovery.OtherHalf(file.DiskHalf),
		UnlockingKey: unlocking.Hash().String(),
		IsKeyOnDisk:  file.StoredHalf != nil,
	})
}

func (s *Service) serveEnroll(ctx context.Context, from peer.Caller, data peer.Raw) (peer.None, error) {
	return peer.None{}, s.Enroll(ctx, from.Office, data)
}

// Enroll stores the Enrollment of a member, which the calling candidate has authenticated. Empty data removes it.
func (s *Service) Enroll(ctx context.Context, id mesh.NodeID, data []byte) error {
	var e enrollment
	if len(data) > 0 && json.Unmarshal(data, &e) != nil {
		return peer.ErrInvalid // the decoder's error could quote a key
	}

	return s.update(ctx, id, func(record *diskstate.Record, command *domain.SetSettings) error {
		office, ok := s.state.Node(id)
		if !ok || !office.Member() {
			return peer.ErrForbidden
		}
		if e.UnlockingKey == "" {
			*record = diskstate.Record{}
			return nil
		}

		stored, _ := s.openKeys(id)
		if record.UnlockingKey != e.UnlockingKey && stored.Recovery != e.Recovery { // another disk
			*record = diskstate.Record{}
		}
		record.NodeKey = office.Key.String()
		record.UnlockingKey = e.UnlockingKey
		record.IsKeyOnDisk = e.IsKeyOnDisk
		if stored.Recovery == e.Recovery && stored.Half == e.Half { // storing it again would end the alert after a theft
			return nil
		}
		return diskKeys.For(id.String()).SealInto(command, s.state, data)
	})
}

// openKeys returns false if the keys are missing, or were sealed for candidates that a promotion has replaced.
func (s *Service) openKeys(id mesh.NodeID) (k enrollment, ok bool) {
	text, err := diskKeys.For(id.String()).Open(s.state)
	ok = err == nil && json.Unmarshal(text, &k) == nil
	return k, ok
}

// update changes an office's record. The keys are removed with it. edit may run several times.
func (s *Service) update(ctx context.Context, id mesh.NodeID, edit func(*diskstate.Record, *domain.SetSettings) error) error {
	key := diskstate.Records.For(id.String())
	_, err := s.h.Company.Update(ctx, func() (domain.Body, error) {
		record := key.Get(s.state)
		command := &domain.SetSettings{Values: map[string]string{}}
		if err := edit(&record, command); err != nil {
			return nil, err
		}
		if record.UnlockingKey == "" { // also if edit found no record
			record = diskstate.Record{}
			diskKeys.For(id.String()).Remove(command)
		}
		if err := key.Put(command.Values, record); err != nil {
			return nil, err
		}

		isSealed := command.Secrets != nil && record.UnlockingKey != ""
		if !isSealed && command.Values[key.Name] == key.Text(s.state) {
			return nil, nil
		}
		return command, nil
	})
	return err
}

// recheck is how soon the task notices what no event reports: a new master, or a connection that has moved to another address.
const recheck = 10 * time.Second

// maintain keeps this office's readable file and its enrollment current.
func (s *Service) maintain(ctx context.Context) error {
	self := s.h.Offices.Self()
	office, ok := s.state.Node(self)
	if !ok || !office.Member() {
		return nil
	}

	record := diskstate.Of(s.state, self)
	isCurrent := record.UnlockingKey == ""
	master := s.h.Offices.Master()
	candidateKey := s.state.CandidateKey()
	if s.h.Config.IsEncrypted() {
		if err := s.updateFile(office); err != nil {
			return err
		}
		isStored := record.NodeKey == office.Key.String() && diskKeys.For(self.String()).IsStored(s.state)
		isCurrent = isStored && s.enrolledFor == candidateKey && (record.IsKeyOnDisk || !office.Candidate())
	}
	if isCurrent || master == 0 || s.state.IsUnverified(self) {
		return nil
	}

	data, err := s.Enrollment()
	if err != nil {
		return err
	}

	_, err = enrollCall.Local(s.serveEnroll).Do(ctx, s.h.Offices, master, data)
	if errors.Is(err, peer.ErrOffline) {
		return nil
	}
	if err == nil {
		s.enrolledFor = candidateKey
	}
	return err
}

// updateFile gives a candidate its whole key, because candidates that needed each other would all stay locked after a power failure.
func (s *Service) updateFile(office *domain.Node) error {
	recovery, err := s.dir.Key()
	if err != nil {
		return err
	}

	return s.dir.Update(func(file *cryptdir.File) {
		file.Name = office.Name
		file.Node = office.ID
		file.Candidates = s.mesh.Candidates()
		if office.Candidate() {
			file.StoredHalf = new(recovery.OtherHalf(file.DiskHalf))
		}
	})
}
