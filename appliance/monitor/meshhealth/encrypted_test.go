package meshhealth

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/diskstate"
)

func TestEncryptedOfficeIsDiagnosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newMesh(t, 3)
		hq, branch := all[0], all[1]
		store := func(r diskstate.Record) { hq.Apply(diskstate.Records.For(branch.ID.String()).Command(r)) }

		store(diskstate.Record{UnlockingKey: "key"})
		if h := hq.health(t, "o01"); h.NextStep != "" {
			t.Errorf("while it runs: %s", h.NextStep)
		}

		branch.IsCutOff.Store(true)
		if h := hq.health(t, "o01"); !strings.Contains(h.NextStep, "posthouse office recovery-key o01") {
			t.Errorf("while it is unreachable: %s", h.NextStep)
		}

		store(diskstate.Record{UnlockingKey: "key", Request: diskstate.Request{At: time.Now()}})
		if h := hq.health(t, "o01"); !strings.HasPrefix(h.Diagnosis, "o01 is locked") || strings.Contains(h.NextStep, "line") {
			t.Errorf("while it is locked: %s %s", h.Diagnosis, h.NextStep)
		}

		store(diskstate.Record{UnlockingKey: "key", IsKeyOnDisk: true})
		if h := hq.health(t, "o01"); strings.Contains(h.NextStep, "recovery key") {
			t.Errorf("with the key on its disk: %s", h.NextStep)
		}
	})
}
