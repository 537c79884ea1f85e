package environment

import (
	"net/netip"
	"slices"
	"sync/atomic"
	"syscall"
	"time"
)

// IsRouter reports whether a client has the address of one of this machine's Routers.
func (e *Environment) IsRouter(client netip.Addr) bool {
	return e.Routers != nil && slices.Contains(e.Routers(), client.Unmap().WithZone(""))
}

// cachedRouters returns a function that calls routers about once a second at most, because every open session may be checked at once.
func cachedRouters() func() []netip.Addr {
	type reading struct {
		at      time.Time
		routers []netip.Addr
	}
	var last atomic.Pointer[reading]

	return func() []netip.Addr {
		r := last.Load()
		if r == nil || time.Since(r.at) > time.Second {
			r = &reading{at: time.Now(), routers: routers()}
			last.Store(r)
		}
		return slices.Clone(r.routers)
	}
}

// routers returns the gateways of this machine's default routes, or none if the kernel does not list them (rtnetlink(7)).
func routers() (all []netip.Addr) {
	table, err := syscall.NetlinkRIB(syscall.RTM_GETROUTE, syscall.AF_UNSPEC)
	if err != nil {
		return nil
	}

	messages, _ := syscall.ParseNetlinkMessage(table)
	for _, m := range messages {
		if m.Header.Type != syscall.RTM_NEWROUTE || len(m.Data) < syscall.SizeofRtMsg {
			continue
		}
		if destinationBits := m.Data[1]; destinationBits != 0 { // rtm_dst_len
			continue
		}

		attributes, _ := syscall.ParseNetlinkRouteAttr(&m)
		for _, a := range attributes {
			addr, ok := netip.AddrFromSlice(a.Value)
			if ok && a.Attr.Type == syscall.RTA_GATEWAY && !slices.Contains(all, addr) {
				all = append(all, addr)
			}
		}
	}
	return all
}
