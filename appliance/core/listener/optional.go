package listener

import (
	"context"
	"net"
	"time"

	"posthouse/appliance/core/config"
	"posthouse/appliance/core/part"
)

// Optional is a port that is open only while a company-wide setting, such as POP3, is turned on. Its Serve may be called
// again after it has returned.
type Optional struct {
	Port Port
	// IsOn reports whether the company has turned the protocol on.
	IsOn func() bool
	// Watch arranges for changed to be called whenever the result of IsOn may have changed, until
	// stop is called. changed does not block.
	Watch func(changed func()) (stop func())
}

// Run opens and closes the port as IsOn changes, until ctx is done. It returns nil once Serve has returned.
func (o Optional) Run(ctx context.Context, h part.Host) error {
	if o.Port.Address == config.Off {
		return nil
	}
	changed := make(chan struct{}, 1)
	defer o.Watch(func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	})()
	for ctx.Err() == nil {
		var retry <-chan time.Time
		if !o.IsOn() {
			o.Port.report(h, nil)
		} else if err := o.serveWhileOn(ctx, h, changed); err == nil {
			continue
		} else {
			o.Port.report(h, err)
			retry = time.After(retryInterval)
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
func (o Optional) serveWhileOn(ctx context.Context, h part.Host, changed <-chan struct{}) error {
	serving, cancel := context.WithCancel(ctx)
	defer cancel()
	l, err := o.Port.open(serving, h)
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	h.Log.Info("listening", "protocol", o.Port.Protocol, "address", o.Port.Address)
	ended := make(chan error, 1)
	go func() { ended <- o.Port.Serve(serving, l) }()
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
