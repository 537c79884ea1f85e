package simtest

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/restore"
	"posthouse/mailstore/log/simfs"
	"posthouse/mesh"
)

// transferStory is a company whose backups are stored at the branch-only office praha.
type transferStory struct {
	*lifecycle
	hq, praha   *Office
	fingerprint string
}

func newTransferStory(t *testing.T, w *World, messages int) *transferStory {
	s := &transferStory{lifecycle: &lifecycle{t: t, w: w}, hq: w.Office("hq"), praha: w.Office("praha")}
	b, err := api.ChangeBackup.Call(Ctx(), s.hq.API(), apitypes.BackupChange{To: "praha"})
	s.must(err)
	s.backupKey, s.fingerprint = b.Key, b.Fingerprint
	w.Until("all offices have the settings", time.Minute, w.Equal)
	w.mail("hq", "hq", "old", messages)
	w.Until("the mail has arrived", time.Minute, func() bool { return w.messageCount("hq", "hq", "INBOX") == messages })
	s.backUp()
	return s
}

func (s *transferStory) replaceHQ() {
	s.w.startEmptyMachine(s.hq, simfs.New())
	s.w.Until("praha misses hq", time.Minute, func() bool { return s.praha.sees("hq").State == "unreachable" })
}

// openBackup returns an office's key and state from its backup, wherever that is stored.
func (s *transferStory) openBackup(office string) (mesh.NodeID, *backup.Office) {
	s.t.Helper()
	id, err := mesh.ParseNodeID(s.praha.sees(office).ID)
	s.must(err)
	for _, at := range s.w.Offices {
		store := &backup.Store{FS: at.disk(), Dir: filepath.Join(at.cfg.DataDir, "backups")}
		dial := func(context.Context) (net.Conn, error) { return store.Connect(0), nil }
		if o, err := backup.FetchOffice(Ctx(), id, s.backupKey, dial); err == nil {
			return id, o
		}
	}
	s.t.Fatalf("no office has a backup of %s", office)
	return 0, nil
}

func (s *transferStory) await() apitypes.IncomingBackups {
	s.t.Helper()
	state, err := api.AwaitBackups.Call(Ctx(), s.hq.API(), apitypes.BackupWait{})
	s.must(err)
	return state
}

func (s *transferStory) send(code string) {
	s.t.Helper()
	s.must(api.SendBackups.Do(Ctx(), s.praha.API(), apitypes.BackupSending{Code: code})) // praha knows the address of hq
}

func (s *transferStory) awaitSender() {
	s.t.Helper()
	if _, ok := s.w.within(2*time.Minute, func() bool { return s.await().Sender == s.praha.Name }); !ok {
		s.t.Fatalf("the sender has not connected: %+v", s.endOfSending())
	}
}

func (s *transferStory) endOfSending() (sent apitypes.SentBackups) {
	s.t.Helper()
	s.w.Until("the sending has ended", 2*time.Minute, func() bool {
		var err error
		sent, err = api.SentBackups.Call(Ctx(), s.praha.API())
		return err == nil && !sent.Running
	})
	return sent
}

func (s *transferStory) request() apitypes.RestoreRequest {
	return apitypes.RestoreRequest{Office: "hq", From: apitypes.FromOtherOffice, Key: s.backupKey, Fingerprint: s.fingerprint}
}

func (s *transferStory) awaitRestore(what string, f func(apitypes.RestoreState) bool) {
	s.t.Helper()
	s.w.Until(what, 5*time.Minute, func() bool {
		state, err := api.RestoreStatus.Call(Ctx(), s.hq.API(), apitypes.RestoreRequest{})
		if err == nil && state.Error != "" {
			s.t.Fatal(state.Error)
		}
		return err == nil && f(state)
	})
}

func TestWrongCodeTransfersNoBackup(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		s := newTransferStory(t, w, 1)
		s.replaceHQ()
		code := s.await().Code
		for name, wrong := range map[string]string{"key": "0000-0000" + code[9:], "secret": code[:20] + "0000-0000"} {
			s.send(wrong)
			sent := s.endOfSending()
			if !strings.Contains(sent.Error, "has another code") || sent.SentBytes != 0 || s.await().Sender != "" {
				t.Errorf("with the wrong %s: %+v and %+v", name, sent, s.await())
			}
		}

		remote := apitypes.WithActor(Ctx(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
		if err := api.SendBackups.Do(remote, s.praha.API(), apitypes.BackupSending{Code: code}); err == nil {
			t.Error("an administrator without access to the machine can send its backups")
		}

		s.send(strings.ToLower(code))
		s.awaitSender()
		s.must(api.AwaitBackups.Do(Ctx(), s.hq.API(), apitypes.BackupWait{Stop: true}))
		if sent := s.endOfSending(); !strings.Contains(sent.Error, "stopped waiting") {
			t.Errorf("after the machine has stopped waiting: %+v", sent)
		}

		// A machine that is still waiting can create a company instead.
		s.await()
		s.must(api.Init.Do(Ctx(), s.hq.API(), apitypes.InitRequest{Domain: "other.test", AdminName: "anna", AdminPassword: testPassword}))
		time.Sleep(10 * time.Second)
		if got := s.hq.Status().State; got != serving {
			t.Errorf("the new company is %q", got)
		}
	})
}

func TestBackupFromABranchArrivesThroughInterruptions(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		const messages = 150
		s := newTransferStory(t, w, messages)
		s.replaceHQ()
		w.SetLine("hq", "praha", Quality{Latency: 20 * time.Millisecond, Bandwidth: 100_000})
		code := s.await().Code
		s.send(code)
		s.awaitSender()
		isFetching := func(state apitypes.RestoreState) bool { return strings.HasPrefix(state.Step, "fetching") }
		isWaiting := func(state apitypes.RestoreState) bool { return strings.HasPrefix(state.Step, "waiting") }
		s.must(api.Restore.Do(Ctx(), s.hq.API(), s.request()))
		s.awaitRestore("files arrive", func(state apitypes.RestoreState) bool { return state.FetchedBytes > 10_000 })

		w.Cut("hq").From("praha")
		s.awaitRestore("the machine notices the cut", isWaiting)
		w.mail("plzen", "hq", "new", 1)
		w.Heal("hq").From("praha")
		s.awaitRestore("the transfer continues by itself", isFetching)

		s.praha.Kill()
		s.awaitRestore("the machine misses praha", isWaiting)
		s.praha.Start()
		w.Until("praha has restarted and accepts the command", time.Minute, func() bool {
			return api.SendBackups.Do(Ctx(), s.praha.API(), apitypes.BackupSending{Code: code}) == nil
		})
		s.awaitRestore("the transfer continues after the command", isFetching)

		s.hq.Kill()
		s.hq.Start()
		w.Until("the machine has restarted", time.Minute, func() bool { return s.hq.Status().State == "fresh" && s.hq.Status().Code != "" })
		if got := s.await().Code; got != code {
			t.Fatalf("the code has changed from %s to %s", code, got)
		}
		s.awaitSender()
		s.restoreEmptyMachine(s.hq, s.request())

		if sent := s.endOfSending(); sent.Error != "" {
			t.Errorf("praha reports %+v", sent)
		}
		w.Until("the user has the old and the new mail", 10*time.Minute, func() bool { return w.messageCount("hq", "hq", "INBOX") == messages+1 })
	})
}

// A branch has the company's state, with the CA's certificate and its sealed key, and can encrypt backups.
func TestFingerprintExposesABackupThatABranchHasForged(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		s := newTransferStory(t, w, 1)
		hqID, genuine := s.openBackup("hq")
		branchID, branch := s.openBackup("praha")
		forged := *genuine
		forged.NodeKey = branch.NodeKey

		for name, c := range map[string]struct {
			err  error
			want string
		}{
			"genuine":             {restore.CheckFingerprint(genuine, hqID, strings.ToLower(s.fingerprint)), ""},
			"older sheet":         {restore.CheckFingerprint(genuine, hqID, " "), apitypes.CodeNoFingerprint},
			"incomplete":          {restore.CheckFingerprint(genuine, hqID, s.fingerprint[:9]), "backup.fingerprint"},
			"another CA":          {restore.CheckFingerprint(genuine, hqID, "0000-0000-0000-0000"), apitypes.CodeBackupUnverified},
			"forged":              {restore.CheckFingerprint(&forged, hqID, s.fingerprint), apitypes.CodeBackupUnverified},
			"the branch's backup": {restore.CheckFingerprint(branch, branchID, s.fingerprint), apitypes.CodeBackupUnverified},
		} {
			e, isCoded := errors.AsType[*apitypes.Error](c.err)
			if c.want == "" && c.err != nil || c.want != "" && (!isCoded || e.Code != c.want) {
				t.Errorf("%s: got %v, want %q", name, c.err, c.want)
			}
		}

		s.replaceHQ()
		s.send(s.await().Code)
		s.awaitSender()
		r := s.request()
		for _, r.Fingerprint = range []string{"", "0000-0000-0000-0000"} {
			err := api.Restore.Do(Ctx(), s.hq.API(), r)
			if !apitypes.IsUnverifiedBackup(err) || !strings.Contains(err.Error(), "CA was replaced") {
				t.Fatalf("with the fingerprint %q: %v", r.Fingerprint, err)
			}
		}
		r.AcceptsUnverified = true
		s.restoreEmptyMachine(s.hq, r)
	})
}
