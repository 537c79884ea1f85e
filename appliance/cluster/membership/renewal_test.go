package membership

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

func TestOnlyAnUnusedIdentityIsRenewed(t *testing.T) {
	for name, tc := range map[string]struct {
		edit                               func(*record.Record)
		hasElection, isArriving, isRenewed bool
	}{
		"template":              {isRenewed: true},
		"taken key":             {edit: func(r *record.Record) { r.Intent.Target, r.IsKeyTaken = "hq", true }, isRenewed: true},
		"request":               {edit: func(r *record.Record) { r.IsKeyUsed = true }},
		"request by 1.3":        {edit: func(r *record.Record) { r.Intent.Target = "hq" }},
		"member":                {edit: func(r *record.Record) { r.Member = true }},
		"rejoin":                {edit: func(r *record.Record) { r.Rejoining = true }},
		"canceled rejoin":       {edit: func(r *record.Record) { r.Domain = "company.test" }},
		"interrupted 1.3 init":  {hasElection: true},
		"joining with accounts": {isArriving: true},
	} {
		t.Run(name, func(t *testing.T) {
			h := parttest.NewOffice(t).Host()
			h.Config.DataDir = t.TempDir()
			rec := record.New(environment.DiskFiles(), h.Config.DataDir)
			err := rec.Open(h.Env.Random)
			if err == nil && tc.edit != nil {
				err = rec.Update(tc.edit)
			}
			if err == nil && tc.hasElection {
				err = os.Mkdir(filepath.Join(h.Config.DataDir, "election"), 0o700)
			}
			if err != nil {
				t.Fatal(err)
			}
			cl := &Cluster{Host: h, Record: rec, d: Deps{Switchover: arriving(tc.isArriving)}}
			isNew, err := cl.ChooseIdentity()
			hasNewID := cl.id() != rec.Get().Node
			if err != nil || isNew != tc.isRenewed || hasNewID != tc.isRenewed {
				t.Errorf("new key: %v, new ID: %v, %v", isNew, hasNewID, err)
			}
		})
	}
}

func TestMasterRefusesAMemberKeyUnderAnotherName(t *testing.T) {
	hq := parttest.NewOffice(t)
	plzen := hq.AddOffice("plzen", false)
	prepare := func(name string) error {
		c := domain.Command{ID: mesh.ID{1}, Body: &domain.AdmitNode{ID: plzen.ID, Name: name, Key: plzen.Key.Hash(), Seal: plzen.Key.SealKey()}}
		_, err := guardedState{hq.State, time.Now}.Prepare(c.Encode(), hq.ID, time.Now())
		return err
	}
	if err := prepare("Plzen"); err != nil {
		t.Errorf("a retry: %v", err)
	}
	if err := prepare("praha"); err == nil || !strings.Contains(err.Error(), "has the key of the office plzen") {
		t.Errorf("another name: %v", err)
	}
}

// arriving implements Deps.Switchover.
type arriving bool

func (a arriving) IsArriving() bool { return bool(a) }
