package ui

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
)

func hostileLocalUse(context.Context, apitypes.LocalUseRequest) (apitypes.LocalUse, error) {
	const shared, branch = "mail.company.com", "mail-plzen.company.com"
	return apitypes.LocalUse{Offices: []apitypes.OfficeLocalUse{
		{Office: "hq", State: apitypes.UseLocal, LocalUsers: 12, RemoteUsers: 2, GivenName: shared, LocalName: shared,
			Record: &apitypes.LocalDNSRecord{Name: shared, Address: "192.168.1.10"}},
		{Office: "plzen", State: apitypes.UseNotLocal, DetouredUsers: 2, Detoured: []string{"eva@company.com", evil},
			LastDetourAt: time.Now(), GivenName: shared, LocalName: branch, BranchName: branch,
			Record: &apitypes.LocalDNSRecord{Name: branch, Address: "192.168.2.10"}},
		{Office: "praha", State: apitypes.UseUnknown, Reason: apitypes.UseUnreachable, GivenName: evil, LocalName: evil},
		{Office: "brno", State: apitypes.UseUnknown, Reason: apitypes.UseNoUsers, GivenName: shared},
	}}, nil
}

func TestPartLocalDNSPage(t *testing.T) {
	s, _ := newServer(t)
	b, node := signedInBrowser(t, s)
	b.Open(node.URL + clientSettingsPath)
	b.ClickText("a.btn", "Check the offices")

	b.WaitText("#plzen .pill.warn", "Not all users connect locally")
	b.WaitText("#plzen", "It is not in use yet")
	b.WaitText("#plzen details[open]", "host-record=mail-plzen.company.com,192.168.2.10")
	b.WaitText("#praha .pill.off", "Not known yet")
	b.WaitText("#brno", "no name of its own")

	b.WaitText("#hq .pill", "Users connect locally")
	b.Click("#hq summary")
	if text := b.WaitText("#hq details[open]", "-IPv4Address 192.168.1.10"); !strings.Contains(text, "Remove it after a failover") {
		t.Errorf("the entry of hq: %s", text)
	}
	b.Click("#hq button.copy")
	b.WaitText("#hq button.copy", "Copied")

	if dir := os.Getenv("PICTURES"); dir != "" {
		b.Click("#hq summary")
		b.Viewport(1280, 1500)
		b.Screenshot(filepath.Join(dir, "local-dns.png"))
	}
}
