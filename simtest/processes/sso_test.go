package processes

import (
	"bufio"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/chromedp"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
	"posthouse/appliance/webapp/browsertest"
	"posthouse/simtest/need"
)

const oidcSecret = "a secret+of/the=client"

// startOIDCProvider runs oidc-provider, and returns its issuer, the file with its certificate and a function that stops it.
func startOIDCProvider(t *testing.T, modules string, redirectURIs []string) (issuer, caFile string, stop func()) {
	t.Helper()
	server := httptest.NewTLSServer(nil) // only for its certificate, which covers 127.0.0.1
	server.Close()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	caFile, keyFile := filepath.Join(dir, "ca.pem"), filepath.Join(dir, "key.pem")
	for path, block := range map[string]*pem.Block{
		caFile: {Type: "CERTIFICATE", Bytes: server.Certificate().Raw}, keyFile: {Type: "PRIVATE KEY", Bytes: key},
	} {
		if err := os.WriteFile(path, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var stderr strings.Builder
	cmd := exec.Command("node", append([]string{"testdata/oidc-provider.cjs", caFile, keyFile, oidcSecret}, redirectURIs...)...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "NODE_PATH="+modules), &stderr
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	stop = sync.OnceFunc(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	t.Cleanup(stop)
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if issuer, ok := strings.CutPrefix(lines.Text(), "issuer "); ok {
			return issuer, caFile, stop
		}
	}
	stop()
	t.Fatalf("oidc-provider did not start:\n%s", &stderr)
	return "", "", nil
}

// An administrator sets up single sign-on with a real provider, and a user without a password signs in at her
// home and through a branch-only office. PICTURES=directory saves screenshots.
func TestPartSingleSignOnWithOIDCProvider(t *testing.T) {
	t.Parallel()
	modules, _ := filepath.Abs("../../.ci/js/node_modules")
	if _, err := os.Stat(filepath.Join(modules, "oidc-provider")); err != nil {
		need.Missing(t, "oidc-provider")
	}
	m := Up(t, "hq", "plzen")
	b := browsertest.StartWithHosts(t,
		fmt.Sprintf("MAP hq.company.test %s, MAP plzen.company.test %s", m.Node("hq").Address, m.Node("plzen").Address))
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	origin := func(n demo.Node) string { return fmt.Sprintf("https://%s.company.test:%d", n.Name, n.Ports.HTTPS) }
	hq, plzen := origin(m.Node("hq")), origin(m.Node("plzen"))
	ctx, admin, eva := t.Context(), m.State().Admin, "eva.sso@"+m.State().Domain
	must(api.ChangeNode.Do(ctx, m.API("hq"), apitypes.NodeChange{Name: "plzen", Candidate: new(false)}))
	must(api.CreateUser.Do(ctx, m.API("hq"), apitypes.UserChange{Address: eva, Home: new("hq")}))
	must(api.CreateAdministrator.Do(ctx, m.API("hq"),
		apitypes.AdministratorChange{Name: "eva", Password: "a long admin password", User: &eva}))
	show := func() apitypes.SingleSignOn {
		return JSON[apitypes.SingleSignOn](t, m.typed("hq", "", "sso", "status", "--json"))
	}
	issuer, caFile, stopProvider := startOIDCProvider(t, modules, show().RedirectURIs)
	audit := func(name string) {
		t.Helper()
		if dir := os.Getenv("PICTURES"); dir != "" {
			for _, width := range []int64{390, 1280} {
				b.Viewport(width, 1500)
				b.Screenshot(filepath.Join(dir, fmt.Sprintf("%s-%d.png", name, width)))
			}
		}
		b.Phone()
		b.Audit()
		b.Desktop()
	}
	openConsole := func() {
		b.Open(hq + "/login?as=&next=/security/sso")
		b.Fill("[name=name]", admin.Name)
		b.Fill("[name=password]", admin.Password+"\n")
		b.WaitVisible("#sso")
	}

	out := m.typed("hq", oidcSecret+"\n", "sso", "set", "--issuer", issuer, "--client", "posthouse", "--ca", caFile)
	if strings.Count(out, "passed") != 6 || !strings.Contains(out, plzen+"/sso/callback") {
		t.Errorf("sso set printed:\n%s", out)
	}
	openConsole()
	b.Fill("[name=label]", "Company ID")
	b.Fill("[name=secret]", "wrong")
	b.ClickText("#provider button", "Test and save")
	b.WaitText("[role=alert]", "The provider rejects the client ID or the secret.")
	b.ClickText("#provider button", "Test and save") // the secret is now empty, which keeps the saved one
	b.WaitText("#checks", "The provider supports PKCE.")
	m.Barrier("hq")
	b.Click(".who summary")
	b.Click("[action='/logout'] button")
	b.WaitVisible("[name=password]")

	b.Open(hq + "/calendar")
	audit("sign-in")
	b.ClickText("a.btn", "Sign in with Company ID")
	b.Fill("[name=login]", eva)
	b.Fill("[name=password]", "any\n")
	b.ClickText("button", "Continue")
	b.WaitVisible(".week")
	b.Open(hq + "/administration")
	b.WaitVisible(".own [name=password]") // the admin console still asks for its own password

	b.Open(plzen + "/me/app-passwords")
	b.ClickText("a.btn", "Sign in with Company ID")
	b.Fill("main [name=name]", "Phone\n")
	b.WaitText("main", "Phone")
	m.WaitFor("the app password", 0, func() bool { return strings.Contains(m.typed("hq", "", "user", "app-password", "list", eva), "Phone") })
	if links := show().Links; len(links) != 1 || links[0].Address != eva {
		t.Errorf("linked users: %v", links)
	}

	// The provider reports no second factor, so the policy still applies.
	m.typed("hq", "", "settings", "set", "--two-factor", "required", "--two-factor-grace", "0")
	b.Open(plzen + "/webmail")
	b.ClickText("a.btn", "Sign in with Company ID")
	b.WaitText("main", "Set up a second factor")
	b.Open(plzen + "/webmail")
	b.WaitVisible("[name=password]")
	m.typed("hq", "", "settings", "set", "--two-factor", "off")

	// While the provider is down, sessions continue, users are told, and administrators sign in.
	stopProvider()
	b.Open(plzen + "/webmail")
	b.WaitVisible("#list")
	m.WaitFor("the message about the provider", 0, func() bool {
		_, err := chromedp.Run(b.Context(), chromedp.Navigate(plzen+"/sso/start"))
		return err == nil && strings.Contains(b.Text("body"), "is not responding")
	})
	b.WaitVisible("[name=password]")
	audit("provider-down")
	openConsole()
	b.ClickText("#sso button", "Test the provider")
	b.WaitText("#checks", "cannot connect to the provider")
	audit("console")

	b.ClickText("#sso button", "Turn off…")
	b.ClickText("[data-waits] button", "Turn off single sign-on")
	b.WaitText(".said", "Single sign-on is off.")
	m.Barrier("hq")
	b.Open(plzen + "/webmail")
	b.WaitVisible("[name=password]")
	if strings.Contains(b.Text("main"), "Company ID") {
		t.Error("the button is still shown")
	}
	if out := m.typed("hq", "", "sso", "unlink", "eva.sso"); out != "Unlinked 1 user.\n" || len(show().Links) > 0 {
		t.Errorf("sso unlink printed %q", out)
	}
}
