package preferences

import (
	"html/template"
	"net/http"
	"net/url"
	"slices"
	"sync"

	"posthouse/appliance/users/autoconfig"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
)

// AddDevices adds a kind of device to Settings > Devices. Call it before serving requests.
func (p *Preferences) AddDevices(source layout.DeviceSource) { p.sources = append(p.sources, source) }

// devicesBody is the data of Settings > Devices.
type devicesBody struct {
	Devices      []layout.Device
	IsIncomplete bool
	Removing     string // the ID of the device whose removal awaits confirmation
	Action       string // the name of the layout.DeviceAction that awaits confirmation instead
	autoconfig.Servers
	ProfileQR  layout.QR    // links to the public Apple profile, which lacks the user's name
	CACertPath string       // URL path of the CA certificate
	DAVx5      template.URL // opens DAVx5 with the server URL and user name
}

func (p *Preferences) devices(r *http.Request, who portal.User) devicesBody {
	b := devicesBody{Removing: r.URL.Query().Get("remove"), Servers: p.d.Autoconfig.OwnServers(who.Address), CACertPath: autoconfig.CACertPath}
	b.Action = r.URL.Query().Get("do")
	lists, isIncomplete := make([][]layout.Device, len(p.sources)), make([]bool, len(p.sources))
	var asked sync.WaitGroup // several sources wait for other offices
	for i, source := range p.sources {
		asked.Go(func() { lists[i], isIncomplete[i] = source(r, who) })
	}
	asked.Wait()
	b.Devices, b.IsIncomplete = slices.Concat(lists...), slices.Contains(isIncomplete, true)

	dav := b.DAVURL()
	dav.Scheme, dav.User = "davx5", url.User(who.Address)
	b.DAVx5 = template.URL(dav.String())
	var err error
	if b.ProfileQR, err = layout.NewQR("https://" + r.Host + autoconfig.ProfilePath(who.Address)); err != nil {
		p.h.Log.Warn("cannot generate QR code", "err", err)
	}
	return b
}
