package listeners

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"time"

	"posthouse/appliance/core/config"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/mailflow/sendmail"
	"posthouse/mesh"
	"posthouse/mesh/panics"
	"posthouse/transport"
)

// servePrograms accepts mail from the programs on this machine. If the socket cannot be opened, the node runs without it.
func (s *Service) servePrograms(g *lifecycle.Group, m Mail) {
	log := s.d.Logger("sendmail")
	socket := config.MailSocket(s.h.Config.ControlSocket)
	l, err := s.h.Env.Listen(g.Context, "unix", socket)
	if err != nil {
		log.Warn("local programs cannot send mail", "err", err)
		return
	}
	if _, isFile := l.(*net.UnixListener); isFile {
		if err := os.Chmod(socket, 0o666); err != nil {
			log.Warn("only local programs running as root can send mail", "err", err)
		}
	}
	d := sendmail.Deps{
		Host: func() string { return s.h.Config.Host }, Domain: s.h.Company.Name, MaxMessageBytes: s.h.Company.MaxMessageBytes, Log: log,
		AddressExists: func(a mesh.Address) bool { return len(m.Router.Resolve(a).Targets) > 0 },
		OnBehalf:      m.Router.SenderOnBehalf,
		MayName:       m.Router.MayProgramName,
		OfficeMayUse:  m.OfficeMayUse,
		QueueMessage: func(ctx context.Context, id transport.MessageID, from mesh.Address, to []mesh.Address, body io.Reader) (string, error) {
			if err := m.CheckAccepting(); err != nil {
				return "", err
			}
			env := &transport.Envelope{ID: id, Origin: transport.OriginDevice, Helo: "localhost"}
			if from != (mesh.Address{}) {
				env.From = from.String()
			}
			rcpts := make([]transport.Recipient, len(to))
			for i, a := range to {
				rcpts[i].Address = a.String()
				if f := m.Router.Routing().Check(env, rcpts[i]); f != nil {
					return "", f
				}
			}
			return m.Accept(ctx, env, rcpts, body)
		},
	}
	server := &http.Server{Handler: panics.Handler(log, sendmail.New(d)), ConnContext: sendmail.ConnContext,
		ReadHeaderTimeout: 10 * time.Second, BaseContext: func(net.Listener) context.Context { return g.Context }}
	g.Go("mail from programs", func(ctx context.Context) error {
		stop := context.AfterFunc(ctx, func() { server.Close() })
		defer stop()
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	})
}
