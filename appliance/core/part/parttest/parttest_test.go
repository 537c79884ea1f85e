package parttest_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
)

func TestFeatureWithSettingTaskAndCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		visits := setting.Key[[]string]{Name: "visits", Codec: setting.List(" ")}
		name := peer.Call[string, string]{Path: "/offices/name", From: peer.Candidates, MaxBytes: 100, Timeout: time.Second}
		hq := parttest.NewOffice(t)
		praha, shop := hq.AddOffice("praha", true), hq.AddOffice("shop", false)
		shop.AddUser("boris")
		for _, o := range []*parttest.Office{hq, praha, shop} {
			h := o.Host()
			visit := func(ctx context.Context) error {
				return visits.Update(ctx, h.Company, func(all *[]string) error { *all = append(*all, o.Name); return nil })
			}
			o.Start(part.Part{
				Calls: []peer.Endpoint{name.Handle(h.Offices, func(context.Context, peer.Caller, string) (string, error) { return o.Name, nil })},
				Tasks: []task.Task{{Name: "visit", AtMaster: true, Step: task.Every(time.Hour, visit)}}})
		}
		time.Sleep(90 * time.Minute)
		if got := visits.Get(hq.State); !slices.Equal(got, []string{"hq", "hq"}) {
			t.Errorf("the task recorded %q", got)
		}
		if got, err := name.Do(t.Context(), hq.Host().Offices, praha.ID, ""); got != "praha" || err != nil {
			t.Errorf("a call from a candidate returned %q, %v", got, err)
		}
		if _, err := name.Do(t.Context(), shop.Host().Offices, praha.ID, ""); !errors.Is(err, peer.ErrForbidden) {
			t.Errorf("a call from a branch-only office returned %v", err)
		}
		praha.IsCutOff.Store(true)
		if _, err := name.Do(t.Context(), hq.Host().Offices, praha.ID, ""); !errors.Is(err, peer.ErrOffline) {
			t.Errorf("a call to an unreachable office returned %v", err)
		}
	})
}
