package listeners

import (
	"context"

	"posthouse/appliance/core/listener"
	"posthouse/appliance/core/setting"
	"posthouse/mesh/domain"
)

// PutSwitch adds a change of the POP3 or LDAP setting to the values of a command, unless isOn is nil.
func PutSwitch(key setting.Key[bool], isOn *bool, values map[string]string) error {
	if isOn == nil {
		return nil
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
