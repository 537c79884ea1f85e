// Package listener opens a node's ports. A port that another program uses raises an alert and never stops the node,
// which opens the port once it is free.
package listener

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"posthouse/appliance/core/config"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/part"
	"posthouse/mesh"
)

// retryInterval is the time between attempts to open a port.
const retryInterval = 15 * time.Second

// The values of Port.Protocol that have their own alerts. Any other protocol is optional for an office.
const (
	SMTP        = "SMTP"
	Submission  = "submission"
	Submissions = "submissions"
	IMAP        = "IMAP"
	IMAPS       = "IMAPS"
	HTTPS       = "HTTPS"
	HTTP        = "HTTP"
	meshLink    = "mesh"
)

// Port is a TCP port of the configuration file.
type Port struct {
	// Protocol names the port in logs, and is the Subject of its alert.
	Protocol string
	// Address is the listen address. If it is config.Off, this office never listens.
	Address string
	// ConfigKey is the key of Address in the configuration file, such as "listen.pop3s".
	ConfigKey string
	// Serve accepts connections until ctx is done, which also closes l.
	Serve func(ctx context.Context, l net.Listener) error
}

// Start serves the port until g stops. When Start returns, the port is open or has an alert. An address that is unusable
// for another reason than being taken is an error, unless the office can work without the port.
func (p Port) Start(h part.Host, g *lifecycle.Group) error {
	if p.Address == config.Off {
		return nil
	}
	l, err := p.open(g.Context, h)
	if err != nil && p.isRequired() && !isTaken(err) {
		return fmt.Errorf("open the %s port: %w", p.Protocol, err)
	}
	g.Go(p.Protocol+" port", func(ctx context.Context) error {
		for err != nil {
			if !mesh.Sleep(ctx, retryInterval) {
				return nil
			}
			l, err = p.open(ctx, h)
		}
		return p.Serve(ctx, l)
	})
	return nil
}

// OpenMesh opens the UDP port for traffic between offices. It waits while the port is taken, because the queue and the
// domain state cannot run without the link.
func OpenMesh(ctx context.Context, h part.Host) (net.PacketConn, error) {
	p := Port{Protocol: meshLink, Address: h.Config.Listen.Mesh, ConfigKey: "listen.mesh"}
	stage := h.Lifecycle.Stage()
	for {
		socket, err := h.Env.ListenPacket(p.Address)
		if !isTaken(err) {
			p.report(h, nil)
			h.Lifecycle.SetStage(stage)
			return socket, err
		}
		p.report(h, err)
		h.Lifecycle.SetStage(p.alert(err).Text)
		if !mesh.Sleep(ctx, retryInterval) {
			return nil, context.Cause(ctx)
		}
	}
}

// open makes one attempt, and sets or clears the port's alert.
func (p Port) open(ctx context.Context, h part.Host) (net.Listener, error) {
	l, err := h.Env.Listen(ctx, "tcp", p.Address)
	if ctx.Err() == nil {
		p.report(h, err)
	}
	return l, err
}

func isTaken(err error) bool { return errors.Is(err, syscall.EADDRINUSE) }
