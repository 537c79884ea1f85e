package link

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"time"

	"github.com/quic-go/quic-go"

	"posthouse/mesh"
	"posthouse/transport/link/tunnel"
)

// This file moves a peer's connections to a tunnel when UDP fails, and back. See "When UDP fails" in DESIGN.md.

// UDPFault is the reason why a peer is connected through a tunnel.
type UDPFault string

const (
	// UDPBlocked means that the peer does not respond over UDP. A handshake needs full-size packets.
	UDPBlocked UDPFault = "udp-blocked"
	// UDPSizeLimited means that a UDP connection carried small packets but lost the full-size ones.
	UDPSizeLimited UDPFault = "udp-mtu"
)

const (
	// tunnelDelay is the head start of UDP in a round. It is dialStagger if the last connection used a tunnel.
	tunnelDelay = 2 * time.Second
	// The pause between tunnel attempts is a quarter of the time that the peer has been down, from tunnelGap up to
	// tunnelLate. It is at most tunnelSoon if a tunnel is what worked last, or if no peer is connected.
	tunnelGap  = 2 * time.Second
	tunnelSoon = 30 * time.Second
	tunnelLate = 5 * time.Minute
	// maxTunnelAddrs is the number of a peer's addresses that an attempt tries.
	maxTunnelAddrs = 4

	// UDP is tried again after returnSoon, and then at intervals that double up to returnLate. The first pause doubles with
	// each relapse, up to maxRelapses times (to 21 minutes). A relapse is a failure of UDP within stableAfter of a return.
	returnSoon  = 10 * time.Second
	returnLate  = 2 * time.Minute
	maxRelapses = 7
	// stableAfter is also how long streams may stay in a tunnel after the return. Those of class Client stay until they end.
	stableAfter = 10 * time.Minute

	// echoBytes is the size of the body of kindEcho, which is enough to fill one packet.
	echoBytes = 1300
	// maxFailedEchoes shows that full-size packets are lost. Congestion loses them too, and echoes add to it, so a
	// congested path needs more failures, and gets a pause after an echo has passed.
	maxFailedEchoes          = 2
	maxFailedEchoesCongested = 8
	congestedEchoPause       = time.Minute
)

// fallback is the part of a peer that concerns tunnels. Endpoint.mu guards it.
type fallback struct {
	host        string
	httpsPort   uint16
	usesTunnel  bool // the current control connection does, or else the last one did
	udpFault    UDPFault
	relapses    int
	returnedAt  time.Time // of the last change from a tunnel to UDP
	isTunneling bool      // an attempt is in progress
	tunnelAt    time.Time // start of the last attempt
	tunnelErr   error     // of that attempt, if the peer has been down since
}

func (p *peer) isOnUDP() bool { return p.up && !p.usesTunnel }

func socketOf(conn *quic.Conn) *tunnel.Socket {
	socket, _ := conn.RemoteAddr().(*tunnel.Socket)
	return socket
}

// holdSocket ties the lives of a connection and its tunnel together. It returns nil for a connection over UDP.
func holdSocket(conn *quic.Conn) *tunnel.Socket {
	socket := socketOf(conn)
	if socket != nil {
		socket.Hold(conn.Context(), func() { conn.CloseWithError(codeBye, "the tunnel has closed") })
	}
	return socket
}

// tunnelTargets returns where to dial a tunnel. Offices on one machine never need one.
func tunnelTargets(addrs []netip.AddrPort, host string, port uint16) (targets []tunnel.Target) {
	for _, a := range addrs {
		t := tunnel.Target{Addr: netip.AddrPortFrom(a.Addr(), port), Host: host}
		if port != 0 && !a.Addr().IsLoopback() && !slices.Contains(targets, t) && len(targets) < maxTunnelAddrs {
			targets = append(targets, t)
		}
	}
	return targets
}

// tryTunnel accompanies a round of UDP attempts. If that does not succeed quickly and the back-off allows it, it
// connects to p through a tunnel.
func (e *Endpoint) tryTunnel(ctx context.Context, p *peer) {
	hasPeers := e.Connected()
	e.mu.Lock()
	delay, pause := tunnelDelay, min(max(time.Since(p.since)/4, tunnelGap), tunnelLate)
	if p.usesTunnel || p.udpFault != "" {
		delay = dialStagger
	}
	if p.usesTunnel || !hasPeers {
		pause = min(pause, tunnelSoon)
	}
	targets := tunnelTargets(p.candidates(), p.host, p.httpsPort)
	isDue := e.deps.Tunnels != nil && len(targets) > 0 && !p.isTunneling && time.Since(p.tunnelAt) >= pause
	if isDue {
		p.isTunneling, p.tunnelAt = true, time.Now()
	}
	e.mu.Unlock()
	if !isDue {
		return
	}
	var err error
	if mesh.Sleep(ctx, delay) && e.needsTunnel(p) {
		err = e.tunnelRound(ctx, p, targets)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if p.isTunneling = false; !p.up {
		p.tunnelErr = err
	}
}

// needsTunnel reports whether p is down, and not because it has answered over UDP with a refusal.
func (e *Endpoint) needsTunnel(p *peer) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return !p.up && !errors.Is(p.err, ErrNotAdmitted)
}

// tunnelRound dials the targets until one of them connects.
func (e *Endpoint) tunnelRound(ctx context.Context, p *peer, targets []tunnel.Target) error {
	attempts, cancel := context.WithTimeout(ctx, dialRound)
	defer cancel()
	return staggered(attempts, len(targets), func(attempt context.Context, i int) error {
		socket, err := e.deps.Tunnels.Dial(attempt, targets[i])
		if err != nil {
			return err
		}
		if !e.needsTunnel(p) {
			socket.Close()
			return nil
		}
		if _, err = e.connect(ctx, attempt, p, socket, Control); err != nil {
			socket.Close()
			return fmt.Errorf("tunnel to %v: %w", targets[i].Addr, err)
		}
		return nil
	})
}

// notePath records whether the control connection that p now uses is in a tunnel. The caller holds e.mu.
func (e *Endpoint) notePath(p *peer, control *session) {
	usedTunnel := p.usesTunnel
	p.usesTunnel, p.tunnelErr = control.socket != nil, nil
	if !p.usesTunnel {
		p.udpFault = ""
		if usedTunnel {
			p.returnedAt = time.Now()
			e.log.Info("peer is reachable over UDP again", "peer", p.id.String())
		}
		return
	}
	p.udpFault = cmp.Or(p.udpFault, UDPBlocked)
	if usedTunnel {
		return
	}
	if p.relapses = min(p.relapses+1, maxRelapses); time.Since(p.returnedAt) > stableAfter {
		p.relapses = 0
	}
	e.log.Info("peer is reachable only over HTTPS", "peer", p.id.String(), "reason", string(p.udpFault))
	// Their streams would otherwise wait for a timeout, or forever if small packets still pass.
	stale := slices.DeleteFunc(p.all(), func(s *session) bool { return s.socket != nil })
	e.spawnLocked(func(context.Context) { closeAll(stale, codeDuplicate, "replaced by a tunnel") })
}

// requestCheck makes a control connection's seekUDP or watchUDP act now.
func (s *session) requestCheck() {
	select {
	case s.check <- struct{}{}:
	default:
	}
}

// seekUDP dials the peer over UDP from time to time, for as long as s, a control connection in a tunnel, lasts.
func (s *session) seekUDP(ctx context.Context) {
	e, p := s.e, s.peer
	e.mu.Lock()
	pause := returnSoon << p.relapses
	e.mu.Unlock()
	// Both ends keep the same schedule, which opens routers that admit only replies.
	timer := time.NewTimer(pause)
	defer timer.Stop()
	for {
		select {
		case <-s.conn.Context().Done():
			return
		case <-s.check:
		case <-timer.C:
			pause = min(2*pause, returnLate)
			timer.Reset(pause)
		}
		e.mu.Lock()
		isCurrent, addrs := p.current(Control) == s, p.toDial()
		e.mu.Unlock()
		if isCurrent {
			attempts, cancel := context.WithTimeout(ctx, dialRound)
			e.round(ctx, attempts, p, addrs)
			cancel()
			e.seekIntroduction(ctx, p)
		}
	}
}

// watchUDP runs for as long as s, a control connection over UDP, lasts. It closes the peer's connections if the path
// loses full-size packets, which makes both ends try a tunnel. It also ends the tunnels that UDP has replaced.
func (s *session) watchUDP() {
	e, p := s.e, s.peer
	tick := time.NewTicker(e.cfg.KeepAlive)
	defer tick.Stop()
	var before map[*session]quic.ConnectionStats
	passedAt := s.since // the handshake had full-size packets
	for {
		isSuspect := false
		select {
		case <-s.conn.Context().Done():
			return
		case <-s.check:
			isSuspect = true
		case <-tick.C:
		}
		e.mu.Lock()
		all, isCurrent, canTunnel := p.all(), p.current(Control) == s, p.httpsPort != 0 || e.httpsPort != 0
		e.mu.Unlock()
		if slices.ContainsFunc(all, (*session).hasSpannedAPause) {
			closeAll(all, codeBye, "the machine was paused")
		}
		if !isCurrent || !canTunnel {
			continue
		}
		var udp, replaced []*session
		now := map[*session]quic.ConnectionStats{}
		for _, x := range all {
			if x.socket == nil {
				udp, now[x] = append(udp, x), x.conn.ConnectionStats()
				if old, ok := before[x]; ok && isStalling(old, now[x]) {
					isSuspect = true
				}
			} else if x.class != Client && time.Since(s.since) > stableAfter {
				replaced = append(replaced, x)
			}
		}
		before = now
		closeAll(replaced, codeDuplicate, "replaced by UDP")
		if !isSuspect || s.isCongested() && time.Since(passedAt) < congestedEchoPause {
			continue
		}
		if s.losesFullPackets() {
			closeAll(udp, codeSizeLimited, "full-size UDP packets are lost")
		}
		passedAt = time.Now()
	}
}

// maxRoundTrip is far above that of any line.
const maxRoundTrip = 2 * time.Minute

// hasSpannedAPause reports whether QUIC has measured a round trip across a pause of the machine. It would then neither send at a
// useful rate nor time out.
func (s *session) hasSpannedAPause() bool { return s.conn.ConnectionStats().SmoothedRTT > maxRoundTrip }

// isStalling reports whether a connection may have sent a full-size packet that was lost. Either a later packet was
// acknowledged, so that QUIC has counted the loss, or none was, so that the round trip has not been measured again.
func isStalling(before, now quic.ConnectionStats) bool {
	return now.BytesSent-before.BytesSent >= packet &&
		(now.PacketsLost != before.PacketsLost || now.LatestRTT == before.LatestRTT && now.MeanDeviation == before.MeanDeviation)
}

// losesFullPackets reports whether several full-size echoes in a row fail while other packets arrive.
func (s *session) losesFullPackets() bool {
	for failures := 0; failures < maxFailedEchoes || failures < maxFailedEchoesCongested && s.isCongested(); {
		before := s.conn.ConnectionStats()
		err := s.echo(max(s.e.cfg.HandshakeTimeout, 4*before.SmoothedRTT))
		if err == nil || errors.Is(err, ErrBusy) || !mesh.Sleep(s.conn.Context(), dialStagger) {
			return false
		}
		if s.conn.ConnectionStats().PacketsReceived != before.PacketsReceived {
			failures++
		}
	}
	return true
}

// echo has the peer send back a full-size packet.
func (s *session) echo(timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	c, err := s.openStream(ctx, header{kind: kindEcho, class: Control})
	if err != nil {
		return err
	}
	defer c.Reset()
	c.SetDeadline(time.Now().Add(timeout))
	body := make([]byte, echoBytes)
	if _, err = c.Write(body); err == nil {
		_, err = io.ReadFull(c, body)
	}
	return err
}

// answerEcho handles kindEcho. The sender resets the stream if that takes too long.
func answerEcho(c *Conn) {
	defer c.Close()
	body := make([]byte, echoBytes)
	if _, err := io.ReadFull(c, body); err == nil {
		c.Write(body)
	}
}
