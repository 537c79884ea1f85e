package appliance

import (
	"context"
	"net"

	"posthouse/appliance/core/listener"
	"posthouse/mesh/domain"
)

// optionalListener returns a listener that is open while isOn, which reads the company's settings, reports true.
// See listener.Optional for the arguments.
func (n *Node) optionalListener(protocol, configKey, address string, isOn func() bool,
	serve func(context.Context, net.Listener) error) listener.Optional {
	return listener.Optional{Protocol: protocol, ConfigKey: configKey, Address: address, IsOn: isOn, Serve: serve,
		Listen: n.env.Listen, Alerts: n.alerts, Log: n.logger("listener"),
		Watch: func(changed func()) func() {
			return n.state.Watch(func(c domain.Change) {
				if c.Parts&domain.Values != 0 {
					changed()
				}
			})
		}}
}
