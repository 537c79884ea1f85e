package resolver

import (
	"slices"
	"testing"
	"testing/fstest"
)

func TestLocalDomainsComeFromTheSearchListAndLeases(t *testing.T) {
	root := fstest.MapFS{
		"etc/resolv.conf":                 {Data: []byte("# search comment.test\nnameserver 127.0.0.53\n\nsearch .\ndomain Company.test.\n")},
		"run/systemd/resolve/resolv.conf": {Data: []byte("search company.test lan.test")},
		"run/systemd/netif/leases/2":      {Data: []byte("ADDRESS=10.0.0.2\nDOMAINNAME=dhcp.test\nDOMAIN_SEARCH_LIST=a.test b.test\n")},
	}
	want := []string{"company.test", "lan.test", "dhcp.test", "a.test", "b.test"}
	if got := LocalDomains(root); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := LocalDomains(fstest.MapFS{}); got != nil {
		t.Errorf("a machine without the files has %q", got)
	}
}
