package archiving

import (
	"encoding/binary"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mailstore/log"
	"posthouse/mailstore/log/simfs"
)

// slowDisk takes a minute to open a file of an archive.
type slowDisk struct {
	*simfs.FS
	opens atomic.Int32
}

func (d *slowDisk) OpenFile(name string) (log.File, error) {
	if strings.HasSuffix(name, ".arc") {
		d.opens.Add(1)
		time.Sleep(time.Minute)
	}
	return d.FS.OpenFile(name)
}

// newSlowDisk returns an archive of files without records, of which the third is not an archive file.
func newSlowDisk(t *testing.T, files int) *slowDisk {
	d := &slowDisk{FS: simfs.New()}
	if err := d.MkdirAll("data/archive"); err != nil {
		t.Fatal(err)
	}
	head := append(binary.BigEndian.AppendUint64([]byte("PHARCH1\n"), 1), make([]byte, 32)...)
	for i := range files {
		d.Poke(fmt.Sprintf("data/archive/%012d.arc", i+1), head)
	}
	d.Poke("data/archive/000000000003.arc", make([]byte, len(head)))
	return d
}

// startVerifier runs an office's archive operations, and of its tasks only the verification.
func startVerifier(o *parttest.Office, disk log.FS) *Archives {
	o.Env.Disk, o.Config.DataDir = disk, "data"
	a := New(o.Host(), Deps{IsBackedUp: func() bool { return false }})
	p := a.Part(nil)
	o.Start(part.Part{Ops: p.Ops, Tasks: p.Tasks[:1]})
	return a
}

func TestLongVerificationSurvivesARestartAndShowsItsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const files = 100
		ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
		office := parttest.NewOffice(t)
		branch := office.AddOffice("plzen", false)
		hq, disk := startVerifier(office, simfs.New()), newSlowDisk(t, files)
		startVerifier(branch, disk)

		began, result := time.Now(), make(chan apitypes.ArchiveCheck)
		go func() {
			check, err := hq.verify(ctx)
			if err != nil {
				t.Error(err)
			}
			result <- check
		}()

		time.Sleep(files / 2 * (time.Minute + maxRest))
		status, err := hq.check(ctx, apitypes.ArchiveCheckRequest{})
		if got := fmt.Sprint(status.Running); err != nil || got != "[{plzen 50}]" {
			t.Errorf("halfway: %s, %v", got, err)
		}
		branch.IsCutOff.Store(true)
		branch.Stop()
		branch.Disk.Close(t)
		time.Sleep(silenceLimit / 2)
		startVerifier(branch, disk)
		branch.IsCutOff.Store(false)

		check := <-result
		var originals []string
		for _, a := range check.Archives {
			if !a.Copy {
				originals = append(originals, fmt.Sprint(a.Office, len(a.Problems)))
			}
		}
		if fmt.Sprint(originals) != "[hq0 plzen1]" || len(check.Unreachable) > 0 {
			t.Errorf("result: %+v", check)
		}
		if took := time.Since(began); disk.opens.Load() > files+1 || took < files*(time.Minute+maxRest) {
			t.Errorf("opened %d files in %v", disk.opens.Load(), took)
		}
	})
}
