package simtest

import (
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// allowedImporters lists, for each third-party library, the only packages that may import it.
var allowedImporters = map[string][]string{
	"github.com/hashicorp/serf":            {"mesh/gossip"},
	"github.com/hashicorp/memberlist":      {"mesh/gossip"},
	"github.com/hashicorp/raft":            {"mesh/election"},
	"github.com/hashicorp/raft-wal":        {"mesh/election"},
	"github.com/quic-go/quic-go":           {"transport/link", "transport/link/repair"},
	"github.com/klauspost/reedsolomon":     {"transport/link/repair"},
	"github.com/coder/websocket":           {"transport/link/tunnel"},
	"github.com/dgraph-io/badger":          {"mailstore/kv"},
	"github.com/emersion/go-smtp":          {"appliance/demo", "appliance/demo/outside", "appliance/monitor/doctor"},
	"github.com/go-ldap/ldap":              {"mesh/directory/ldapdir"},
	"github.com/go-asn1-ber":               {"appliance/users/ldapd"},
	"github.com/emersion/go-imap":          goIMAPImporters,
	"github.com/emersion/go-sasl":          {"appliance/demo"},
	"github.com/emersion/go-msgauth":       {"transport/dkim", "transport/senderauth"},
	"blitiri.com.ar/go/spf":                {"appliance/mailflow/dnsrecords", "transport/senderauth"},
	"github.com/miekg/dns":                 {"appliance/demo/outside", "appliance/core/resolver", "transport/dane"},
	"github.com/BurntSushi/toml":           {"appliance/core/config"},
	"github.com/pires/go-proxyproto":       {"appliance/core/proxies"},
	"github.com/prometheus":                {"appliance/admin/ui", "appliance/core/metrics"},
	"github.com/spf13/cobra":               {"appliance/admin/cli"},
	"github.com/caddyserver/certmagic":     {"appliance/certs/acme"},
	"github.com/mholt/acmez":               {"appliance/certs/acme"},
	"go.uber.org/zap":                      {"appliance/certs/acme"},
	"github.com/coreos/go-systemd/v22":     {"appliance/admin/cli"},
	"github.com/hashicorp/go-hclog":        {"mesh/election"},
	"github.com/google/btree":              {"mailstore/kv"},
	"filippo.io/age":                       {"appliance/data/backup"},
	"github.com/minio":                     {"appliance/data/backup/s3"},
	"github.com/johannesboyne/gofakes3":    {"simtest/compare"},
	"github.com/ProtonMail/go-crypto":      {"appliance/cluster/updates", "appliance/cluster/updates/updatefile"},
	"github.com/tdewolff/parse":            {"appliance/mailflow/content/sanitize"},
	"github.com/diskfs/go-diskfs":          {"appliance/cluster/unattended"},
	"pault.ag/go/debian":                   {"appliance/core/debversion"},
	"rsc.io/qr":                            {"appliance/users/layout"},
	"github.com/rivo/tview":                {"appliance/admin/screen/form"},
	"github.com/gdamore/tcell":             {"appliance/admin/screen/form"},
	"github.com/yuin/goldmark":             {"appliance/webapp/manual"},
	"golang.org/x/image":                   {"appliance/webapp/thumbnail"},
	"github.com/coreos/go-oidc":            {"appliance/security/sso/provider"},
	"golang.org/x/oauth2":                  {"appliance/security/sso/provider"},
	"github.com/smallstep/pkcs7":           {"appliance/users/autoconfig", "appliance/certs/uploaded"},
	"github.com/youmark/pkcs8":             {"appliance/certs/uploaded"},
	"software.sslmate.com/src/go-pkcs12":   {"appliance/certs/uploaded"},
	"github.com/SherClockHolmes":           {"appliance/webapp/push"},
	"github.com/pquerna/otp":               {"appliance/security/factors"},
	"github.com/go-webauthn":               {"appliance/security/factors"},
	"github.com/go-crypt":                  {"appliance/users/passwords"},
	"golang.org/x/crypto/argon2":           {"appliance/users/passwords"},
	"golang.org/x/text/encoding":           {"mailstore/mime", "appliance/core/charset"},
	"testing/synctest":                     {},
	"github.com/google/go-cmp":             {},
	"github.com/chromedp":                  {},
	"pgregory.net/rapid":                   {},
	"github.com/rogpeppe/go-internal":      {},
	"github.com/quic-go/quic-go/testutils": {"simtest"},
}

var goIMAPImporters = []string{
	"mailstore/imapd", "appliance/monitor/doctor", "appliance/demo", "appliance/demo/guide", "appliance/demo/sample", "appliance/demo/trickle",
}

// vocabularies may be imported by every package and import only vocabularies.
var vocabularies = []string{"mesh", "transport", "freebusy"}

// leaves are pure: bytes or values in, values out. Any engine may import one.
var leaves = []string{"mesh/directory", "mailstore/mime", "mailstore/mime/display", "mailstore/mime/tnef", "transport/conversion",
	"transport/dsn", "freebusy/ical", "freebusy/recurrence", "freebusy/schedule", "mailstore/imapd/sortthread", "mesh/peerjson",
	"mesh/panics", "mesh/iolock", "mesh/textfit", "mesh/textsearch", "transport/plainmail", "mailstore/deflate", "mailstore/recent",
	"freebusy/editing",
	"mailstore/mime/searchtext"}

// storagePackages are what an engine may use to keep things.
var storagePackages = []string{"mailstore/journal", "mailstore/log", "mailstore/kv", "mailstore/rows", "mailstore/words"}

// pure packages have no I/O, no goroutines and no clock of their own.
var pure = []string{"mesh/domain", "mesh/directory", "transport/route", "transport/conversion", "transport/dsn", "mailstore/mime",
	"mailstore/mime/display", "mailstore/mime/tnef", "freebusy", "freebusy/ical", "freebusy/recurrence", "freebusy/schedule",
	"mailstore/imapd/sortthread", "transport/bounce", "transport/mailreport", "freebusy/editing"}

// packageImports returns, for each package folder, the imports of its
// production files.
func packageImports(t *testing.T) map[string][]string {
	t.Helper()
	root, out := "..", map[string][]string{}
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (strings.HasPrefix(d.Name(), ".") && path != root || d.Name() == "testdata" || d.Name() == "bin") {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		dir, _ := filepath.Rel(root, filepath.Dir(path))
		for _, i := range f.Imports {
			p, _ := strconv.Unquote(i.Path.Value)
			if !slices.Contains(out[dir], p) {
				out[dir] = append(out[dir], p)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// isTestSupport reports whether a package exists only for tests.
func isTestSupport(pkg string) bool {
	base := filepath.Base(pkg)
	return strings.HasSuffix(base, "test") || base == "simfs" || strings.HasPrefix(pkg, "simtest")
}

func TestThirdPartyImportsAreConfined(t *testing.T) {
	for pkg, imports := range packageImports(t) {
		if isTestSupport(pkg) {
			continue
		}
		for _, imp := range imports {
			for lib, may := range allowedImporters {
				if (imp == lib || strings.HasPrefix(imp, lib+"/")) && !slices.Contains(may, pkg) {
					t.Errorf("%s imports %s; only %v may", pkg, imp, may)
				}
			}
		}
	}
}

func TestImportDirection(t *testing.T) {
	for pkg, imports := range packageImports(t) {
		if isTestSupport(pkg) {
			continue
		}
		for _, imp := range imports {
			to, ours := strings.CutPrefix(imp, "posthouse/")
			if !ours {
				continue
			}
			if why := forbidden(pkg, to); why != "" {
				t.Errorf("%s imports %s: %s", pkg, to, why)
			}
		}
	}
}

func forbidden(from, to string) string {
	top := func(p string) string { return strings.SplitN(p, "/", 2)[0] }
	switch {
	case isTestSupport(to):
		return "test support in production code"
	case top(from) == "cmd":
		if top(to) != "appliance" {
			return "cmd imports appliance only"
		}
	case top(from) == "appliance":
		if top(to) == "cmd" {
			return "arrows never point back"
		}
	case top(to) == "appliance" || top(to) == "cmd":
		return "an engine imports nothing of appliance"
	case slices.Contains(vocabularies, from):
		if !slices.Contains(vocabularies, to) {
			return "a vocabulary imports vocabularies only"
		}
	case slices.Contains(vocabularies, to), slices.Contains(leaves, to):
	case slices.Contains(storagePackages, to):
		if top(from) == "mesh" || slices.Contains(pure, from) {
			return "this package keeps nothing in the message log"
		}
	case from == "mailstore":
		return "mailstore stands on log, kv and journal alone"
	case to == "mailstore" && top(from) == "mailstore":
		if slices.Contains(storagePackages, from) {
			return "log and view know no mailboxes"
		}
	case from == "transport/link" && (to == "transport/link/tunnel" || to == "transport/link/repair"): // the layers below QUIC
	case from == "transport/filter" && to == "transport/senderauth": // the filter acts on its results
	case to == "transport/dkim" && (from == "transport/senderauth" || from == "transport/filter"):
	case from == "transport/smtpout" && to == "transport/dane": // it is part of the SMTP client's host lookup and handshake
	case from == "mailstore/davd" && to == "mailstore/calendars": // as imapd is built on mailstore
	case from == "mailstore/davfetch" && (to == "mailstore/calendars" || to == "mailstore/davclient"): // it copies from one to the other
	case from == "mailstore/imapfetch" && to == "mailstore/davclient": // it offers IMAP folders of events and contacts as an Account
	case (from == "mailstore/imapd" || from == "mailstore/pop3d") && to == "mailstore/access": // every protocol that serves mail uses it
	case to == "mailstore/listing" && (from == "mailstore/access" || from == "mailstore/imapd"): // they list and search folders
	case from == "mailstore/rules/sieve" && to == "mailstore/rules": // it converts scripts to rules
	case to == "mailstore/labels" && top(from) == "mailstore": // it only converts between names and keywords
	default:
		return "an engine never imports a sibling engine"
	}
	return ""
}

func TestPurePackagesDoNoIO(t *testing.T) {
	banned := []string{"os", "net", "io/fs", "sync/atomic", "context", "log/slog", "crypto/rand", "math/rand", "math/rand/v2"}
	for pkg, imports := range packageImports(t) {
		if !slices.Contains(pure, pkg) {
			continue
		}
		for _, imp := range imports {
			if slices.Contains(banned, imp) {
				t.Errorf("%s is pure and imports %s", pkg, imp)
			}
		}
	}
}

func TestEveryPackageHasDocComment(t *testing.T) {
	for pkg := range packageImports(t) {
		files, _ := filepath.Glob(filepath.Join("..", pkg, "*.go"))
		found := false
		for _, name := range files {
			f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments|parser.PackageClauseOnly)
			if err != nil {
				t.Fatal(err)
			}
			found = found || f.Doc != nil && (strings.HasPrefix(f.Doc.Text(), "Package ") || strings.HasPrefix(f.Doc.Text(), "Command "))
		}
		if !found {
			t.Errorf("%s has no package comment", pkg)
		}
	}
}

// layers lists the topic folders of appliance from the lowest layer to the highest. "" is package appliance itself.
var layers = [][]string{
	{"core"}, {"users", "security"}, {"mailflow"}, {"webapp"}, {"certs", "upgrade"}, {"data", "cluster"}, {"monitor"}, {"demo"}, {"admin", ""},
}

// layerOf returns the index in layers of a package, or -1 if it is in no layer.
func layerOf(pkg string) int {
	rest, isInAppliance := strings.CutPrefix(pkg+"/", "appliance/")
	if !isInAppliance {
		return -1
	}
	topic, _, _ := strings.Cut(rest, "/")
	return slices.IndexFunc(layers, func(topics []string) bool { return slices.Contains(topics, topic) })
}

func TestTopicFoldersFormLayers(t *testing.T) {
	for pkg, imports := range packageImports(t) {
		if !strings.HasPrefix(pkg, "appliance/") {
			continue
		}
		layer := layerOf(pkg)
		if layer < 0 {
			t.Errorf("%s is in no layer", pkg)
			continue
		}
		for _, imp := range imports {
			if layerOf(strings.TrimPrefix(imp, "posthouse/")) > layer {
				t.Errorf("%s imports %s from a higher layer: move the code down, or pass it in Deps", pkg, imp)
			}
		}
	}
}

// shared lists the packages of appliance, apart from core, that a feature may import. Keep it sorted.
var shared = []string{
	"admin/protect",
	"certs/acme", "certs/ca", "certs/companyca", "certs/renewal", "certs/sharedcert", "certs/uploaded",
	"cluster/diskrules",
	"cluster/join", "cluster/maintenance", "cluster/membership", "cluster/merge", "cluster/record", "cluster/replacement",
	"cluster/rollback", "cluster/stateorder", "cluster/twins", "cluster/unattended",
	"data/backup", "data/copyrate", "data/replicas", "data/replicas/arrival",
	"mailflow/companyrules/lookalike",
	"mailflow/compose", "mailflow/connectivity", "mailflow/content", "mailflow/content/quoting", "mailflow/content/sanitize",
	"mailflow/dnscheck", "mailflow/dnsrecords", "mailflow/mailinglists", "mailflow/officemail", "mailflow/recall", "mailflow/routing",
	"mailflow/ruleform", "mailflow/sendmail", "mailflow/signing", "mailflow/sourceip", "mailflow/tracking",
	"monitor/alertmail", "monitor/webhook",
	"security/credentials", "security/factors", "security/signin", "security/theft",
	"users/accounts", "users/authproxy", "users/autoconfig", "users/layout", "users/ldapd", "users/ldapsync", "users/listimport",
	"users/login",
	"users/namesearch", "users/passwords", "users/portal", "users/references/binding", "users/references/effects", "users/sharing",
	"users/sizelimit", "users/welcome", "webapp/assistants",
	"webapp/calendar", "webapp/calendarfiles", "webapp/contacts/card", "webapp/contacts/groups", "webapp/eventtext", "webapp/foldershares",
	"webapp/internet", "webapp/mailsettings", "webapp/outage", "webapp/outbox", "webapp/preferences", "webapp/roombookings", "webapp/rulejob",
	"webapp/scheduling", "webapp/signatures", "webapp/snooze", "webapp/templates", "webapp/thumbnail", "webapp/undo", "webapp/unsubscribe",
}

// A feature is a package that imports core/part. It never imports the node, and reaches other features through
// the interfaces in its Deps.
func TestFeaturesImportOnlySharedPackages(t *testing.T) {
	found := 0
	for pkg, imports := range packageImports(t) {
		if pkg == "appliance" || isTestSupport(pkg) || !slices.Contains(imports, "posthouse/appliance/core/part") {
			continue
		}
		found++
		for _, imp := range imports {
			to, ours := strings.CutPrefix(imp, "posthouse/appliance")
			isOwnOrCore := strings.HasPrefix(imp, "posthouse/"+pkg+"/") || strings.HasPrefix(to, "/core/")
			if ours && !isOwnOrCore && !slices.Contains(shared, strings.TrimPrefix(to, "/")) {
				t.Errorf("%s imports %s: use an interface in Deps instead", pkg, imp)
			}
		}
	}
	if found == 0 {
		t.Error("no feature was found")
	}
}
