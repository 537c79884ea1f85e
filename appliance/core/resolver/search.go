package resolver

import (
	"io/fs"
	"slices"
	"strings"
)

// LocalDomains returns the domains of the machine's network: those of its search list, then those of its DHCP leases,
// which systemd-networkd leaves out of the search list by default. root is the root file system. The names are not validated.
func LocalDomains(root fs.FS) (domains []string) {
	leases, _ := fs.Glob(root, "run/systemd/netif/leases/*") // the pattern is valid
	for _, file := range append([]string{"etc/resolv.conf", "run/systemd/resolve/resolv.conf"}, leases...) {
		text, _ := fs.ReadFile(root, file) // no machine has all of these files
		for line := range strings.Lines(string(text)) {
			words := strings.Fields(strings.Replace(line, "=", " ", 1))
			if len(words) == 0 || !slices.Contains([]string{"search", "domain", "DOMAINNAME", "DOMAIN_SEARCH_LIST"}, words[0]) {
				continue
			}
			for _, name := range words[1:] {
				name = strings.ToLower(strings.Trim(name, `".`))
				if name != "" && !slices.Contains(domains, name) {
					domains = append(domains, name)
				}
			}
		}
	}
	return domains
}
