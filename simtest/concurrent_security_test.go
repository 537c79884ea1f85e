package simtest

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// For the lists in an account's credentials, see TestAppPasswordsAddedAtTwoOfficesAtOnceAreAllKept.
func TestConcurrentEditsOfAccessRulesAreAllKept(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		const count = 6
		offices := []*Office{w.Office("hq"), w.Office("praha")}
		var wg sync.WaitGroup
		for i := range count {
			name := fmt.Sprint("entry-", i)
			wg.Go(func() {
				rule := apitypes.NewAccessRule{Name: name, Action: apitypes.AccessAllow}
				if err := api.AddAccessRule.Do(Ctx(), offices[i%2].API(), rule); err != nil {
					t.Error(err)
				}
			})
			wg.Go(func() {
				network := apitypes.NetworkDefinition{Name: name, Addresses: []string{"198.51.100.0/24"}}
				if err := api.SetNamedNetwork.Do(Ctx(), offices[i%2].API(), network); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		w.Until("the offices agree", time.Minute, w.Equal)
		for _, o := range offices {
			if rules, err := api.AccessRules.Call(Ctx(), o.API()); err != nil || len(rules.Rules) != count {
				t.Errorf("%s has the rules %+v (%v), want %d", o.Name, rules.Rules, err, count)
			}
			if networks, err := api.NamedNetworks.Call(Ctx(), o.API()); err != nil || len(networks) != count+1 {
				t.Errorf("%s has the networks %+v (%v), want “offices” and %d more", o.Name, networks, err, count)
			}
		}
	})
}
