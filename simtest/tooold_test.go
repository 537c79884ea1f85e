package simtest

import (
	"context"
	"crypto/rand"
	"errors"
	"net/netip"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
	"posthouse/transport/link"
)

// tryJoinAtLevel makes one join attempt from an office's address, as a new machine with the given domain.Level.
func (o *Office) tryJoinAtLevel(t *testing.T, level uint32, in join.Intent) error {
	key, err := identity.Generate(rand.Reader)
	succeeds(t, err)
	socket := o.freePort()
	defer socket.Close()
	endpoint, err := link.New(link.Config{}, link.Deps{Conn: socket, Identity: key, Random: rand.Reader})
	succeeds(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { endpoint.Run(ctx) })
	time.Sleep(time.Second) // an endpoint dials only once it runs

	joiner := &join.Joiner{
		Key: key,
		Now: time.Now,
		NewRequest: func() join.Request {
			return join.Request{Node: 9, Name: o.Name, Host: o.Name + "." + Domain, CommandLevel: level, SealKey: key.SealKey()}
		},
		Dial: func(ctx context.Context, addr string, _ join.HTTPS, checkKey func(mesh.KeyHash) error) (*join.Session, error) {
			c, err := endpoint.DialJoin(ctx, netip.MustParseAddrPort(addr), checkKey)
			if err != nil {
				return nil, err
			}
			return &join.Session{Conn: c, SetDeadline: c.SetDeadline, PeerKey: c.Key, Exporter: c.Exporter, KeepOpen: c.KeepOpen}, nil
		},
		OnProgress:    func(string) {},
		OnFailure:     func(*join.Failure) {},
		SaveAddresses: func(string, []string) {},
	}
	_, err = joiner.Try(ctx, in)
	time.Sleep(time.Second) // the other office must see the close, because it limits the joins from one address
	return err
}

func TestMachineThatIsTooOldCannotJoin(t *testing.T) {
	runPartlyJoined(t, two, 1, func(t *testing.T, w *World) {
		const refusal = "The office plzen must run Posthouse " + domain.MinRelease + " or later to join."
		hq := w.Office("hq")
		plzen := w.Office("plzen")
		withToken := join.Intent{Target: w.tokenFor(plzen), JoinAddresses: w.joinAddress("hq")}
		withoutToken := join.Intent{Target: w.joinAddress("hq")}
		for _, in := range []join.Intent{withToken, withoutToken} {
			err := plzen.tryJoinAtLevel(t, domain.MinLevel-1, in)
			if f, ok := errors.AsType[*join.Failure](err); !ok || f.Code != "join.version" || f.Text != refusal {
				t.Errorf("the join ended with %v", err)
			}
		}
		requests, err := api.PendingNodes.Call(Ctx(), hq.API())
		if members := hq.state().Members(); err != nil || len(requests) > 0 || len(members) != 1 {
			t.Errorf("hq has %d members and the requests %+v, %v", len(members), requests, err)
		}

		// An earlier release may have stored such a request.
		_, err = hq.process().node.Company().Propose(Ctx(), &domain.AskAdmission{ID: identity.NewID(), Node: 8, Key: mesh.KeyHash{8},
			Name: "plzen", Host: "plzen." + Domain, Seal: hq.state().Members()[0].Seal, Level: domain.MinLevel - 1})
		succeeds(t, err)
		expectRefusal(t, api.ApproveJoin.Do(Ctx(), hq.API(), apitypes.JoinApproval{ID: "plzen"}), refusal)

		succeeds(t, plzen.tryJoinAtLevel(t, domain.MinLevel, withToken))
	})
}
