package membership

import (
	"cmp"
	"context"

	"posthouse/appliance/cluster/diskrules"
	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/twins"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/cryptdir"
	"posthouse/mesh"
)

// This file has both sides of a join with an encrypted disk. See "Joining with an encrypted disk" in DESIGN.md.

// checkEncryption returns nil if a caller's disk is as it must be, and otherwise a refusal or the order to encrypt it.
func (ms *Members) checkEncryption(ctx context.Context, c join.Caller) *join.Verdict {
	state, q := ms.cl.state, c.Request
	_, isRetry := state.NodeByKey(c.Key)
	former, isFormer := state.Node(q.Node)
	isChosenTwin := isFormer && twins.IsRejoining(state, former, ms.cl.Now())
	if isRetry || isChosenTwin {
		return nil
	}

	token, hasToken := state.Token(c.Token)
	isCandidate := hasToken && !token.Plain && !q.BranchOnly || state.IsRelayToken(c.Token)
	mayInherit := !isCandidate && !isFormer && q.Encryption != join.EncryptionOff
	isInherited := mayInherit && diskrules.ReplacesEncrypted(state, q.Name)
	if !q.WantsEncryption() && !isInherited && !ms.cl.d.Announcements.NeedsEncryption(q.Name) {
		return nil
	}

	switch {
	case isFormer && former.Member(): // a copy of this machine, or its discarded directory, has joined under its ID
		return &join.Verdict{Code: join.CodeKeyTaken, Text: "Another office has this server's ID."}
	case isCandidate:
		return &join.Verdict{Code: join.CodeEncryptionRefused,
			Text: "A master candidate or relay server cannot be encrypted. Join with a token for a branch-only office."}
	case diskrules.CheckCompany(state) != nil: // its text would tell a stranger the offices' names
		return &join.Verdict{Code: join.CodeEncryptionRefused, Text: "The company cannot add an encrypted office. " +
			"An administrator must turn on replicas and update Posthouse at every office."}
	case q.IsEncrypted():
		q.BranchOnly = true
		return nil
	}
	return ms.demandEncryption(ctx, c)
}

// demandEncryption answers a plain machine. It first withdraws the machine's requests, so that no administrator approves a
// plain key, or one that was discarded with its directory.
func (ms *Members) demandEncryption(ctx context.Context, c join.Caller) *join.Verdict {
	for _, p := range ms.openRequests() {
		if p.Node != c.Request.Node {
			continue
		}
		if refusal := ms.withdrawRequest(ctx, p); refusal != nil {
			return refusal
		}
	}

	if c.Request.CanEncrypt {
		return &join.Verdict{Code: join.CodeEncrypt, Text: "This office must encrypt its disk."}
	}
	ms.cl.d.Announcements.NoteCannotEncrypt(ctx, c)
	if c.Request.CommandLevel < diskrules.Level {
		return &join.Verdict{Code: "join.version", Text: "This office must encrypt its disk, which its version of Posthouse cannot do."}
	}
	return &join.Verdict{Code: join.CodeCannotEncrypt, Text: "This office must encrypt its disk."}
}

func (cl *Cluster) cryptDir() cryptdir.Dir { return cryptdir.New(cl.Env, cl.Config) }

// checkCanEncrypt returns an error unless this machine is encrypted or can become so.
func (ms *Members) checkCanEncrypt() error {
	switch {
	case ms.cl.Config.IsEncrypted():
		return nil
	case ms.cl.hasHeldCompany(): // free blocks would keep its data
		return apitypes.Errorf(apitypes.Conflict, "encryption.used", "This machine has been an office, so its disk cannot be encrypted.").
			WithNext("Join with a new machine instead.")
	}
	return ms.cl.cryptDir().CheckSupport()
}

// encrypt creates the encrypted directory and restarts the node in it, where it creates a new key. It keeps the node's ID.
func (ms *Members) encrypt(in join.Intent, server mesh.KeyHash) error {
	cl := ms.cl
	if err := ms.checkCanEncrypt(); err != nil { // the server may have ignored Request.CanEncrypt
		return err
	}

	plain := cl.Record.Get()
	plain.AdmittingKey = server.String()
	content, err := plain.Encode()
	if err != nil {
		return err
	}
	if err := cl.cryptDir().Create(content); err != nil {
		return err
	}

	ms.ReportProgress("this office restarts with an encrypted disk")
	cl.d.Restart(in)
	return nil
}

// prepareEnrollment returns the Request.Enrollment for j. Without a token or a code, any machine may answer, so the keys go only
// to the server for which they were created.
func (ms *Members) prepareEnrollment(j *join.Joiner, in join.Intent) ([]byte, error) {
	cl := ms.cl
	isServerProven := join.IsToken(in.Target) || in.VerificationCode != ""
	if isServerProven || !cl.Config.IsEncrypted() {
		return cl.d.Escrow.Enrollment()
	}
	if cl.hasHeldCompany() { // a revoked office sends no keys, and enrolls them once it is a member
		return []byte("{}"), nil
	}

	j.IsKnownKey = func(key mesh.KeyHash) bool { return key.String() == cl.Record.Get().AdmittingKey }
	return cl.d.Escrow.Enrollment()
}

// commitEncryption makes the directory of an admitted node permanent. The candidates come first, so that it can be unlocked.
func (ms *Members) commitEncryption(a *join.Admission) error {
	dir := ms.cl.cryptDir()
	if !ms.cl.Config.IsEncrypted() {
		return nil
	}

	var candidates []cryptdir.Candidate
	for _, p := range a.Peers {
		if p.Candidate {
			candidates = append(candidates, cryptdir.Candidate{Name: p.Name, Addresses: p.Addresses})
		}
	}
	err := dir.Update(func(f *cryptdir.File) {
		f.Node = a.Node
		f.Candidates = candidates
	})
	if err != nil {
		return err
	}
	return dir.Commit()
}

// discardEncryption restarts a node whose directory is pending as a plain one, with its present names and the intent in.
func (ms *Members) discardEncryption(in join.Intent) error {
	current := ms.cl.Record.Get()
	current.Intent = storable(in)
	content, err := current.Encode()
	if err != nil {
		return err
	}
	if err := ms.cl.cryptDir().Abandon(content); err != nil {
		return err
	}

	ms.cl.d.Restart(in)
	return nil
}

// checkNotPending keeps a company's data out of a directory that the next reboot would discard.
func (ms *Members) checkNotPending() error {
	if !ms.cl.cryptDir().IsPending() {
		return nil
	}

	err := apitypes.Errorf(apitypes.Unavailable, "encryption.pending", "Posthouse is restarting to undo an unfinished encrypted join.").
		WithNext("Try again in a few seconds.")
	return cmp.Or[error](ms.discardEncryption(join.Intent{}), err)
}
