package simtest

import (
	"bytes"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/cluster/updates"
	"posthouse/appliance/cluster/updates/updatefile"
	"posthouse/appliance/cluster/updates/updatefile/updatefiletest"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/environment"
)

// updateService simulates posthouse-update.service on a machine without a repository. An installation never ends.
type updateService struct {
	environment.Files // only Read and Write are used
	o                 *Office
	key               string
	status            sync.Map // by the file's name
}

func (o *Office) trustUpdateKey(key string) {
	s := &updateService{o: o, key: key}
	s.status.Store(filepath.Base(updates.KeyPath), key)
	s.status.Store("look", "step unconnected\n")
	o.runFiles.Store(new(environment.Files(s)))
}

func (s *updateService) Read(name string) ([]byte, error) {
	if text, ok := s.status.Load(filepath.Base(name)); ok {
		return []byte(text.(string)), nil
	}
	return nil, fs.ErrNotExist
}

func (s *updateService) Write(name string, _ []byte, _ fs.FileMode) error {
	times := fmt.Sprintf("began %d\nat %[1]d\n", s.o.now().Unix())
	if filepath.Base(name) == "update-install" {
		s.status.Store("install", "step installing\n"+times)
		return nil
	}

	var manifest updatefile.Manifest
	refusal := ""
	if file, err := s.o.disk().OpenFile(updatefile.StoredPath(s.o.cfg.DataDir)); err == nil {
		defer file.Close()
		size, _ := file.Size()
		if manifest, _, err = updatefile.Verify(file, size, s.key); err != nil {
			refusal = err.Error()
		}
	}
	s.status.Store("refusal", refusal)
	s.status.Store("look", "step done\nnewest "+manifest.Version+"\n"+times)
	return nil
}

// uploadUpdate uploads a version that is newer than the simulator's, whose name sorts above any number.
func (o *Office) uploadUpdate(publisher *updatefiletest.Publisher, size int) error {
	content := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(content)
	_, err := api.SendUpdateFile(Ctx(), o.API(), bytes.NewReader(publisher.File("sim.2", "amd64", content)), 0, func(int64) {})
	return err
}

func (o *Office) updateStatus() apitypes.OfficeUpdate {
	status, _ := api.OfficeUpdate.Call(Ctx(), o.API()) // the callers poll
	return status
}

func (o *Office) hasUpdateFiles() bool {
	files, _ := o.disk().ReadDir(filepath.Dir(updatefile.StoredPath(o.cfg.DataDir)))
	return len(files) > 0
}

func TestUpdateFileObeysTheCopyLimitAndResumes(t *testing.T) {
	withCopyLimit(t, func(t *testing.T, w *World) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		publisher := updatefiletest.NewPublisher(t)
		hq.trustUpdateKey(publisher.Key)
		plzen.trustUpdateKey(publisher.Key)

		succeeds(t, hq.uploadUpdate(publisher, 3e6)) // four minutes at the limit
		succeeds(t, api.ChangeUpdates.Do(Ctx(), hq.API(), apitypes.UpdatesChange{Now: true}))
		time.Sleep(2 * time.Minute)
		w.expectLimitedTraffic(t)
		if status := plzen.updateStatus(); !strings.HasPrefix(status.Text, "Copying the update file: ") || status.CanStart() {
			t.Errorf("after three minutes: %+v", status)
		}

		hq.Kill()
		plzen.Stop()
		hq.Start()
		plzen.Start()
		w.Until("the rollout reaches plzen", 3*time.Minute, func() bool { return plzen.updateStatus().State == apitypes.UpdateRunning })
		if status := hq.updateStatus(); !status.CanStart() {
			t.Errorf("the master does not wait for its turn: %+v", status)
		}
	})
}

func TestUnusableUpdateFileStopsTheRolloutByName(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		publisher := updatefiletest.NewPublisher(t)
		hq.trustUpdateKey(publisher.Key)
		plzen.trustUpdateKey(updatefiletest.NewPublisher(t).Key)
		expectStop := func(reason *apitypes.Error) {
			t.Helper()
			succeeds(t, api.ChangeUpdates.Do(Ctx(), hq.API(), apitypes.UpdatesChange{Now: true}))
			w.Until("the rollout stops", 3*time.Minute, func() bool {
				all, _ := api.Updates.Call(Ctx(), hq.API())
				return all.Stopped != nil && all.Stopped.Office == "plzen" && strings.Contains(all.Stopped.Text, reason.Text)
			})
		}

		succeeds(t, hq.uploadUpdate(publisher, 100e3))
		expectStop(updatefile.ErrOtherKey)

		plzen.Stop()
		plzen.trustUpdateKey(publisher.Key)
		succeeds(t, hq.uploadUpdate(publisher, 200e3))
		time.Sleep(time.Second)
		succeeds(t, hq.zero(updatefile.StoredPath(hq.cfg.DataDir), 50e3, 512))
		plzen.Start()
		expectStop(updatefile.ErrDamaged)

		succeeds(t, hq.uploadUpdate(publisher, 200e3))
		w.Until("another upload repairs it", time.Minute, func() bool { return plzen.updateStatus().CanStart() })

		succeeds(t, api.RemoveUpdateFile.Do(Ctx(), hq.API(), api.None{}))
		w.Until("the file is gone", time.Minute, func() bool {
			return !hq.hasUpdateFiles() && !plzen.hasUpdateFiles() && plzen.updateStatus().Newest == ""
		})
	})
}

func TestAnOfficeThatRestartsForAnUpdateIsNoProblem(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		publisher := updatefiletest.NewPublisher(t)
		hq.trustUpdateKey(publisher.Key)
		plzen.trustUpdateKey(publisher.Key)
		succeeds(t, hq.uploadUpdate(publisher, 100e3))
		succeeds(t, api.ChangeUpdates.Do(Ctx(), hq.API(), apitypes.UpdatesChange{Now: true}))
		w.Until("the rollout reaches plzen", 3*time.Minute, func() bool { return plzen.updateStatus().State == apitypes.UpdateRunning })
		time.Sleep(10 * time.Second)

		if health := plzen.stopAndReadHealth(); health.Level != "ok" || health.Summary != "plzen is restarting for an update." {
			t.Errorf("plzen reports its restart as %+v", health)
		}
		all, err := api.Updates.Call(Ctx(), hq.API())
		if err != nil || !all.IsRestarting("plzen") || !all.IsRollingOut {
			t.Errorf("hq lists %+v, %v", all, err)
		}
		restarts, err := api.Restarts.Call(Ctx(), hq.API())
		if err != nil || !restarts.IsRestarting("plzen") {
			t.Errorf("hq lists the restarts %+v, %v", restarts, err)
		}
		plzen.Start()

		if health := hq.stopAndReadHealth(); health.Level != "problem" {
			t.Errorf("hq reports an unplanned stop as %+v", health)
		}
		hq.Start()
	})
}

// stopAndReadHealth stops the office, and returns what it has reported since the stop began.
func (o *Office) stopAndReadHealth() apitypes.Health {
	client := o.API() // in this process, so it outlasts the node
	o.Stop()
	status, _ := api.Status.Call(Ctx(), client) // the callers check the result
	return status.Health
}
