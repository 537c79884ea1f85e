// Package siterouter decides whether a client with the address of an office's router is local. A router that rewrites source
// addresses gives its own to clients on the Internet, and with hairpin NAT also to those in the office, so it proves nothing.
package siterouter

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// IsDistrusted is "yes" if routers count as external for sign-ins, the admin console and devices. A company is created with it.
// One that lacks it may have users or printers that connect through a router, so only an administrator sets it there.
var IsDistrusted = setting.Key[bool]{Name: "router.distrusted", Codec: setting.Flag("yes"),
	Label: setting.Label{Name: "trust in routers", Sentences: map[string]string{
		"yes": "A router's address no longer counts as local", "none": "A router's address now counts as local"}}}

// publishedRouters has the addresses of an office's routers, separated by spaces. A user's home needs them to judge a client
// that connected to that office.
var publishedRouters = setting.Publication{Name: "routers"}

// Declared lists what the package stores.
var Declared = setting.Declare(IsDistrusted, publishedRouters)

// IsRouter reports whether a client has the address of a router of the office that it connected to. 0 means this office.
// The result is false for another office that has not published its routers.
func IsRouter(h part.Host, office mesh.NodeID, client netip.Addr) bool {
	if office == 0 || office == h.Offices.Self() {
		return h.Env.IsRouter(client)
	}

	publisher := h.Store.Publisher()
	if publisher == nil { // the node is starting
		return false
	}
	piece, _ := publisher.Get(office, publishedRouters.Name)
	return slices.Contains(strings.Fields(string(piece.Data)), client.Unmap().WithZone("").String())
}

// IsExcluded reports whether a client must count as external because IsRouter is true for it. If the
// company still trusts routers, such a client raises an alert instead.
func IsExcluded(h part.Host, office mesh.NodeID, client netip.Addr) bool {
	isRouter := IsRouter(h, office, client)
	if !isRouter || IsDistrusted.Get(h.Company.State()) {
		return isRouter
	}

	h.Alerts.Set(alerts.Warningf(alerts.RouterTrusted, "",
		"Clients appear with the router's address %s, so anyone on the Internet may reach the admin console or send as a device.",
		client.String()).
		WithNext("Let administrators and devices use the server's local address. Then run: posthouse settings set --trust-router off."))
	return false
}

// Part publishes this office's routers and ends the alert.
func Part(h part.Host) part.Part {
	step := task.Every(time.Minute, func(ctx context.Context) error { return publishRouters(ctx, h) })
	return part.Part{
		Name:  "router",
		Tasks: []task.Task{{Name: "router announcement", Step: step}},
		OnChange: func(domain.Change) {
			if IsDistrusted.Get(h.Company.State()) {
				h.Alerts.Clear(alerts.RouterTrusted, "")
			}
		},
	}
}

// publishRouters keeps the last addresses while the machine has no default route, so that they apply as soon as it returns.
func publishRouters(ctx context.Context, h part.Host) error {
	if h.Env.Routers == nil {
		return nil
	}

	var addresses []string
	for _, router := range h.Env.Routers() {
		addresses = append(addresses, router.String())
	}
	if len(addresses) == 0 {
		return nil
	}
	return h.Store.Publisher().Set(ctx, publishedRouters.Name, []byte(strings.Join(addresses, " ")))
}
