package listeners

import (
	"context"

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

// serveWhileOn keeps a port open while a setting is on, until ctx is done.
func (s *Service) serveWhileOn(ctx context.Context, key setting.Key[bool], port listener.Port) error {
	h := s.h
	h.Log = s.d.Logger("listener")
	return listener.Optional{Port: port,
		IsOn: func() bool { return key.Get(s.state) },
		Watch: func(changed func()) func() {
			return s.state.Watch(func(c domain.Change) {
				if c.Parts&domain.Values != 0 {
					changed()
				}
			})
		}}.Run(ctx, h)
}
