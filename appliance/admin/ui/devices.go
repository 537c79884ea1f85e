package ui

import (
	"context"
	"net/http"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

const devicesPath = "/devices"

func (s *Server) devicesPage(ctx context.Context, x *frame, _ *http.Request) (err error) {
	x.Title, x.Page, x.Command, x.JSON = "Printers", "devices", "posthouse device list", "/api/v1/devices"
	x.Body, err = api.Devices.Call(ctx, s.node)
	return err
}

// addDevice is like putDevice but refuses to replace an existing device.
func (s *Server) addDevice(ctx context.Context, r *http.Request) (done, error) {
	devices, err := api.Devices.Call(ctx, s.node)
	if err != nil {
		return done{Back: devicesPath}, err
	}
	for _, d := range devices {
		if strings.EqualFold(d.Name, strings.TrimSpace(r.PostFormValue("name"))) {
			return done{Back: devicesPath}, apitypes.Errorf(apitypes.Conflict, "device.exists", "Device %s already exists.", d.Name)
		}
	}
	return s.putDevice(ctx, r)
}

func (s *Server) putDevice(ctx context.Context, r *http.Request) (done, error) {
	dropUnchanged(r)
	d := apitypes.Device{Name: r.PostFormValue("name"), Network: strings.TrimSpace(r.PostFormValue("from")), Sender: s.address(ctx, r, "as")}
	return done{Back: devicesPath}, api.PutDevice.Do(ctx, s.node, d)
}
