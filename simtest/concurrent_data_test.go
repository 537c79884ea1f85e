package simtest

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestConcurrentEditsOfRetentionRulesAreAllKept(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		offices := []*Office{w.Office("hq"), w.Office("praha")}
		scopes := []apitypes.RetentionScope{{}, {User: "hq@" + Domain}}
		for i := range 3 {
			name := fmt.Sprintf("d%d.test", i)
			if err := api.CreateDomain.Do(Ctx(), offices[0].API(), apitypes.DomainChange{Name: name}); err != nil {
				t.Fatal(err)
			}
			scopes = append(scopes, apitypes.RetentionScope{Domain: name})
		}
		w.Until("the offices know the domains", time.Minute, w.Equal)
		var wg sync.WaitGroup
		for _, scope := range scopes {
			for i, change := range []apitypes.RetentionChange{{RetentionScope: scope, Trash: "30d"}, {RetentionScope: scope, Junk: "7d"}} {
				wg.Go(func() {
					if err := api.ChangeRetention.Do(Ctx(), offices[i].API(), change); err != nil {
						t.Error(err)
					}
				})
			}
		}
		wg.Wait()
		w.Until("the offices agree", time.Minute, w.Equal)
		list, err := api.Retention.Call(Ctx(), offices[1].API())
		isIncomplete := func(r apitypes.RetentionRule) bool { return r.Trash != "30d" || r.Junk != "7d" }
		if err != nil || len(list.Rules) != len(scopes) || slices.ContainsFunc(list.Rules, isIncomplete) {
			t.Errorf("the rules are %+v (%v), want both periods in all %d", list.Rules, err, len(scopes))
		}
	})
}
