package processes

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
)

// Two offices are killed under load, one after the other. The first returns with its disk; the second loses it.
func TestOfficeIsKilledUnderLoadAndFailedOver(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen", "praha")
	run := func(args ...string) {
		t.Helper()
		if out, err := m.Command(append(args, "--socket", m.Node("hq").ControlSocket)...); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	status := func(office string) apitypes.ReplicaStatus {
		all, _ := api.Replicas.Call(t.Context(), m.API("hq"))
		if i := slices.IndexFunc(all.Offices, func(x apitypes.ReplicaStatus) bool { return x.Office == office }); i >= 0 {
			return all.Offices[i]
		}
		return apitypes.ReplicaStatus{}
	}
	run("replica", "on")

	for _, lost := range []string{"plzen", "praha"} {
		keepsDisk := lost == "plzen"
		run("replica", "set", lost, "--to", "hq")
		m.WaitFor("the first copy", 10*time.Second, func() bool {
			s := status(lost)
			return s.At == "hq" && s.State == apitypes.ReplicasReplicating && len(s.Incomplete) == 0
		})
		users := []demo.User{m.User(lost, 0), m.User(lost, 1), m.User(lost, 2)}
		to := []string{users[0].Address, users[1].Address, users[2].Address}
		relayed, own := m.NewTraffic(), m.NewTraffic()
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer stop()
		for _, x := range []struct {
			traffic *Traffic
			source  Source
		}{
			{relayed, Source{Name: "outside", User: demo.User{Address: Friend}, Offices: []string{"hq"}}},
			{relayed, Source{Name: "colleague", User: m.User("hq", 0), Offices: []string{"hq"}}},
			{own, Source{Name: "local", User: users[0], Offices: []string{lost}}},
		} {
			x.source.To, x.source.Pause = to, loadPause
			wg.Go(func() { x.traffic.Run(ctx, x.source, Count(400, 4000)) })
		}
		m.WaitFor("load", 10*time.Second, func() bool { return relayed.Acked() >= Count(200, 3000) && own.Acked() >= 50 })
		m.Kill(lost)
		if !keepsDisk {
			if err := os.RemoveAll(m.Node(lost).DataDir); err != nil {
				t.Fatal(err)
			}
		}
		noticed := m.WaitFor("the office is down", 30*time.Second, func() bool { return status(lost).CanFailOver })

		began := time.Now()
		run("office", "failover", lost, "--yes")
		for i := range users {
			users[i].Home = "hq"
			s, err := m.Submit(users[i], "hq")
			if err != nil {
				t.Fatal(err)
			}
			id := NewID()
			err = s.Send(id, to[i])
			s.Close()
			m.WaitFor("a user reads new mail", 10*time.Second, func() bool {
				there, readErr := m.Inbox(users[i])
				if err := errors.Join(err, readErr); err != nil {
					t.Fatal(err)
				}
				return slices.Contains(there, id)
			})
		}
		t.Logf("%s: shown as down after %v; its users sent and read mail %v after the failover began", lost, noticed, time.Since(began))
		stop()
		wg.Wait()
		settle := func(traffic *Traffic) {
			m.WaitFor("all mail is there once", 30*time.Second, func() bool { return traffic.check(users, 0) == "" })
		}
		settle(relayed)
		t.Logf("accepted by hq: %v; accepted by %s: %v; missing of those:%s", relayed, lost, own, own.check(users, 0))
		if keepsDisk {
			m.Start(lost)
			settle(own)
			settle(relayed)
		}
	}
}
