package listeners

import (
	"context"
	"net"

	"posthouse/appliance/core/listener"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/security/signin"
	"posthouse/mesh/domain"
)

// PutSwitch adds a change of the POP3 or LDAP setting to the values of a command, unless isOn is nil. A form may repeat
// the current value, so only a change from off to on needs all offices to be up to date.
func PutSwitch(state *domain.Machine, key setting.Key[bool], isOn *bool, values map[string]string) error {
	if isOn == nil {
		return nil
	}
	if *isOn && !key.Get(state) {
		if err := signin.CheckListenerLevel(state); err != nil {
			return err
		}
	}
	return key.Put(values, *isOn)
}

// optionalListener returns a listener that is open while a setting is on. See listener.Optional for the other arguments.
func (s *Service) optionalListener(protocol, configKey, address string, key setting.Key[bool],
	serve func(context.Context, net.Listener) error) listener.Optional {
	return listener.Optional{Protocol: protocol, ConfigKey: configKey, Address: address, Serve: serve,
		IsOn:   func() bool { return key.Get(s.state) },
		Listen: s.h.Env.Listen, Alerts: s.h.Alerts, Log: s.d.Logger("listener"),
		Watch: func(changed func()) func() {
			return s.state.Watch(func(c domain.Change) {
				if c.Parts&domain.Values != 0 {
					changed()
				}
			})
		}}
}
