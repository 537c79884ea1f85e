package dnscheck

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/mailflow/dnsrecords"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// enteredAddress holds the public IP address that an administrator has entered for an office, until the DNS has it.
var enteredAddress = setting.Key[string]{
	Name:  "internet.address.",
	Codec: setting.Text,
	Owner: setting.Office,
	Label: setting.Label{Name: "public address", Sentences: map[string]string{
		"*":    "The public address of %s is now %s",
		"none": "The public address of %s now follows the DNS",
	}},
}

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(enteredAddress, confirmedRecords)

// EnteredAddress returns the public address that an administrator has entered for an office, or "".
func EnteredAddress(state *domain.Machine, office mesh.NodeID) string {
	return enteredAddress.For(office.String()).Get(state)
}

// EnterAddress stores the public address for an office's DNS records. An empty text removes it.
func EnterAddress(ctx context.Context, company part.Company, office mesh.NodeID, text string) error {
	key := enteredAddress.For(office.String())
	text = strings.TrimSpace(text)
	if text == "" {
		return key.Set(ctx, company, "")
	}

	addr, err := netip.ParseAddr(text)
	if err != nil || addr.Zone() != "" {
		return apitypes.Errorf(apitypes.Usage, "internet.address", "Enter one IP address, such as 203.0.113.7.")
	}
	addr = addr.Unmap()
	if !isPublic(addr) {
		return apitypes.Errorf(apitypes.Usage, "internet.private", "%s cannot be reached from the Internet.", addr).
			WithNext("If the router shows it as its WAN address, ask your Internet provider for a public address, or add a relay server.")
	}
	return key.Set(ctx, company, addr.String())
}

func isPublic(a netip.Addr) bool { return len(dnsrecords.PublicAddresses([]netip.Addr{a})) > 0 }

// withEntered returns an office's addresses with the entered one in place of the public ones of the same IP version.
func (c *Checker) withEntered(office mesh.NodeID, addrs []netip.Addr) []netip.Addr {
	entered, err := netip.ParseAddr(EnteredAddress(c.state, office))
	if err != nil || slices.Contains(addrs, entered) {
		return addrs
	}

	addrs = slices.DeleteFunc(addrs, func(a netip.Addr) bool { return isPublic(a) && a.Is4() == entered.Is4() })
	return append(addrs, entered)
}

// dropPublished removes the entered addresses that the DNS has. They would otherwise outlive a change of provider.
func (c *Checker) dropPublished(ctx context.Context) error {
	ctx = apitypes.WithActor(ctx, apitypes.Actor{Name: domain.SystemActor(c.h.Config.Name)})
	ctx, cancel := context.WithTimeout(ctx, dnsrecords.Timeout)
	defer cancel()
	for _, x := range c.state.Members() {
		entered := EnteredAddress(c.state, x.ID)
		if entered == "" {
			continue
		}

		published, _ := c.h.Env.PublicResolver.LookupNetIP(ctx, "ip", x.Host) // the next run tries again
		isPublished := slices.ContainsFunc(published, func(a netip.Addr) bool { return a.Unmap().String() == entered })
		if !isPublished || EnteredAddress(c.state, x.ID) != entered {
			continue
		}
		if err := EnterAddress(ctx, c.h.Company, x.ID, ""); err != nil {
			return err
		}
	}
	return nil
}
