// Package listener opens and closes a TCP port as a company-wide setting changes, for protocols that are off by
// default. A port that cannot be opened raises an alert and never stops the node.
package listener

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"syscall"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/config"
)

// retryInterval is the time between attempts to open a port.
const retryInterval = 15 * time.Second

// Optional is a TCP listener that is open only while a company-wide setting, such as POP3, is turned on.
type Optional struct {
	// Protocol names the protocol in alerts and logs, such as "POP3".
	Protocol string
	// Address is the listen address from the configuration file. If it is config.Off, this office
	// never listens.
	Address string
	// ConfigKey is the key of Address in the configuration file, such as "listen.pop3s".
	ConfigKey string
	// IsOn reports whether the company has turned the protocol on.
	IsOn func() bool
	// Watch arranges for changed to be called whenever the result of IsOn may have changed, until
	// stop is called. changed does not block.
	Watch func(changed func()) (stop func())
	// Listen opens the TCP listener at Address.
	Listen func(ctx context.Context, network, address string) (net.Listener, error)
	// Serve accepts connections until ctx is done, which also closes l. It may be called again after it has returned.
	Serve func(ctx context.Context, l net.Listener) error
	// Alerts receives an alert while the port cannot be opened.
	Alerts *alerts.Registry
	Log    *slog.Logger
}

// Run opens and closes the port as IsOn changes, until ctx is done. It returns nil once Serve has returned.
func (o Optional) Run(ctx context.Context) error {
	if o.Address == config.Off {
		return nil
	}
	changed := make(chan struct{}, 1)
	defer o.Watch(func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	})()
	for hasFailed := false; ctx.Err() == nil; {
		var retry <-chan time.Time
		if !o.IsOn() {
			o.Alerts.Clear(alerts.ListenerPortUnavailable, o.Protocol)
			hasFailed = false
		} else if err := o.serveWhileOn(ctx, changed); err == nil {
			continue
		} else {
			if !hasFailed {
				o.Log.Error("cannot listen", "protocol", o.Protocol, "address", o.Address, "err", err)
			}
			o.Alerts.Set(o.alert(err))
			hasFailed, retry = true, time.After(retryInterval)
		}
		select {
		case <-changed:
		case <-retry:
		case <-ctx.Done():
		}
	}
	return nil
}

// serveWhileOn returns nil if the setting was turned off or ctx is done.
func (o Optional) serveWhileOn(ctx context.Context, changed <-chan struct{}) error {
	serving, cancel := context.WithCancel(ctx)
	defer cancel()
	l, err := o.Listen(serving, "tcp", o.Address)
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	o.Alerts.Clear(alerts.ListenerPortUnavailable, o.Protocol)
	o.Log.Info("listening", "protocol", o.Protocol, "address", o.Address)
	ended := make(chan error, 1)
	go func() { ended <- o.Serve(serving, l) }()
	for o.IsOn() && ctx.Err() == nil {
		select {
		case <-changed:
		case <-ctx.Done():
		case err := <-ended:
			l.Close()
			if ctx.Err() != nil {
				return nil
			}
			if err == nil {
				err = net.ErrClosed
			}
			return err
		}
	}
	cancel()
	l.Close()
	<-ended
	return nil
}

func (o Optional) alert(err error) alerts.Condition {
	c := alerts.Condition{Name: alerts.ListenerPortUnavailable, Subject: o.Protocol, Severity: alerts.SeverityWarning,
		Text:     fmt.Sprintf("%s clients cannot connect to this office: %v.", o.Protocol, err),
		NextStep: fmt.Sprintf("Correct %s in the configuration file and restart Posthouse.", o.ConfigKey)}
	if errors.Is(err, syscall.EADDRINUSE) {
		_, port, _ := net.SplitHostPort(o.Address)
		c.Text = fmt.Sprintf("%s clients cannot connect to this office, because another program is using port %s.", o.Protocol, port)
		c.NextStep = fmt.Sprintf("Stop that program, or set %s in the configuration file and restart Posthouse.", o.ConfigKey)
	}
	return c
}
