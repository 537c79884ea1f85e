package escrow

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/cryptdir"
	"posthouse/appliance/core/environment"
	"posthouse/mesh"
	"posthouse/mesh/identity"
	"posthouse/transport/link"
	"posthouse/transport/link/tunnel"
)

// exchangeLimit bounds a candidate's lookups, or a request. A master that has lost its majority takes several seconds to answer.
const exchangeLimit = 20 * time.Second

// Ask is one attempt of a locked office to get the master's half, which it passes to try. It trusts no server, because try
// recognizes a wrong half. A refusal is an *apitypes.Error.
func Ask(ctx context.Context, env *environment.Environment, cfg *config.Config, file cryptdir.File, try func(cryptdir.Half) error) error {
	key, err := unlockingKey(file)
	if err != nil {
		return err
	}

	// The mesh port stays closed, or the other offices would find an unknown key there.
	host, _, _ := net.SplitHostPort(cfg.Listen.Mesh)
	socket, err := env.ListenPacket(net.JoinHostPort(host, "0"))
	if err != nil {
		return fmt.Errorf("open a port to ask the master: %w", err)
	}
	defer socket.Close()

	endpoint, err := link.New(link.Config{}, link.Deps{Conn: socket, Tunnels: tunnel.NewMux(env.Dial), Identity: key, Random: env.Random})
	if err != nil {
		return err
	}

	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	running.Go(func() { cancel(endpoint.Run(ctx)) })

	var refusal join.UnlockAnswer
	for _, candidate := range file.Candidates {
		for at, host := range resolve(ctx, env, candidate) { // all of them: the master may know the office only by IPv4 or IPv6
			answer, err := request(ctx, endpoint, file.Node, at, join.HTTPS{Host: host, Port: candidate.HTTPSPort})
			if len(answer.Half) == len(cryptdir.Half{}) && try(cryptdir.Half(answer.Half)) == nil {
				return nil
			}
			if err == nil && answer.Code != codeUndecided {
				refusal = answer
			}
		}
	}
	return cmp.Or(context.Cause(ctx), explain(refusal, file.Name))
}

func unlockingKey(file cryptdir.File) (*identity.Key, error) {
	return identity.Generate(bytes.NewReader(file.UnlockSeed[:]))
}

// resolve returns a candidate's addresses, each with its host name. It skips names that do not resolve.
func resolve(ctx context.Context, env *environment.Environment, c cryptdir.Candidate) map[netip.AddrPort]string {
	ctx, cancel := context.WithTimeout(ctx, exchangeLimit)
	defer cancel()

	found := map[netip.AddrPort]string{}
	for _, address := range c.Addresses {
		host, port, _ := net.SplitHostPort(address)
		ips := []string{host}
		if net.ParseIP(host) == nil {
			ips, _ = env.SearchResolver.LookupHost(ctx, host)
		}
		for _, ip := range ips {
			if at, err := netip.ParseAddrPort(net.JoinHostPort(ip, port)); err == nil {
				found[at] = host
			}
		}
	}
	return found
}

func request(ctx context.Context, e *link.Endpoint, office mesh.NodeID, at netip.AddrPort, https join.HTTPS) (join.UnlockAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, exchangeLimit)
	defer cancel()

	for {
		conn, err := e.DialJoinOrTunnel(ctx, at, https.Host, https.Port, func(mesh.KeyHash) error { return nil })
		if errors.Is(err, link.ErrClosed) && ctx.Err() == nil { // Run has not begun yet
			time.Sleep(10 * time.Millisecond)
			continue
		}
		if err != nil {
			return join.UnlockAnswer{}, err
		}

		context.AfterFunc(ctx, func() { conn.Close() })
		return join.AskToUnlock(conn, office)
	}
}

// explain words a refusal here, so that a false server cannot put its own text on the unlocking page.
func explain(answer join.UnlockAnswer, office string) error {
	from, err := netip.ParseAddr(answer.From)
	switch {
	case answer.Code == codeNeedsApproval && err == nil:
		address := from.WithZone("").String()
		return apitypes.Errorf(apitypes.Denied, answer.Code, "The master does not know this office at the address %s.", address).
			WithNext("Enter the recovery key, or ask a company administrator to run: posthouse office approve-unlock %s %s", office, address)
	case answer.Code == codeRunning:
		return apitypes.Errorf(apitypes.Conflict, answer.Code, "The master still sees this office running.").
			WithNext("After a restart, wait two minutes. If this machine is a copy, switch it off.")
	case answer.Code == codeUndecided:
		return apitypes.Errorf(apitypes.Unavailable, "unlock.no-master", "The master cannot be reached.").
			WithNext("Check the line, or enter the recovery key.")
	}
	return apitypes.Errorf(apitypes.Denied, codeUnknown, "The master has no key for this machine, which may have been revoked or replaced.").
		WithNext("Enter the recovery key.")
}
