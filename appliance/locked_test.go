package appliance

import (
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/cryptdir"
	"posthouse/appliance/core/cryptdir/cryptdirtest"
	"posthouse/appliance/core/environment"
)

func TestIntegrationLockedOfficeOpensWithItsRecoveryKey(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cfg := &config.Config{
		Host:          "plzen.company.test",
		DataDir:       t.TempDir(),
		ControlSocket: filepath.Join(t.TempDir(), "s"),
		Listen:        config.Listen{HTTPS: "127.0.0.1:0", Mesh: "127.0.0.1:0"},
	}
	kernel := cryptdirtest.New()
	env := environment.System("", slog.New(slog.DiscardHandler))
	env.Encryption = kernel

	listen, addresses := env.Listen, make(chan string, 1)
	hasAddress := false
	env.Listen = func(ctx context.Context, network, address string) (net.Listener, error) {
		if network == "tcp" && !hasAddress { // the network comes up after the first attempt
			hasAddress = true
			return nil, syscall.EADDRNOTAVAIL
		}

		l, err := listen(ctx, network, address)
		if err == nil && network == "tcp" {
			addresses <- l.Addr().String()
		}
		return l, err
	}

	dir := cryptdir.New(&env, cfg.WithEncryption())
	check(dir.Create([]byte("{}")))
	check(dir.Commit())
	key, err := dir.Key()
	check(err)
	kernel.Unmount()

	var opened *config.Config
	done := make(chan error, 1)
	go func() {
		var err error
		opened, err = AwaitUnlock(t.Context(), cfg, env)
		done <- err
	}()

	var base string
	select {
	case address := <-addresses:
		base = "https://" + address
	case err := <-done:
		t.Fatalf("the office did not wait for its key: %v", err)
	}
	if _, err := api.Status.Call(t.Context(), api.NewSocketClient(cfg.ControlSocket)); cryptdir.AsLocked(err) == nil {
		t.Errorf("status: %v", err)
	}

	browser := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	defer browser.CloseIdleConnections()
	for _, step := range []struct {
		path, key string
		code      int
		text      string
	}{
		{"/", "", 503, "This office is locked"},
		{"/readyz", "", 503, "This office is locked"},
		{"/static/style.css", "", 200, "--accent"},
		{"/unlock", "ABCD", 400, "8 groups"},
		{"/unlock", cryptdir.Key{1}.Format(), 400, "another machine"},
		{"/unlock", key.Format() + strings.Repeat(" ", cryptdir.MaxKeyTextBytes), 400, "8 groups"},
		{"/unlock", strings.ToLower(key.Format()), 200, "is unlocked"},
	} {
		var resp *http.Response
		if step.key == "" {
			resp, err = browser.Get(base + step.path)
		} else {
			resp, err = browser.PostForm(base+step.path, url.Values{"key": {step.key}})
		}
		check(err)

		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		check(err)
		if resp.StatusCode != step.code || !strings.Contains(string(body), step.text) {
			t.Fatalf("%s: status %d, want %d and %q in:\n%s", step.path, resp.StatusCode, step.code, step.text, body)
		}
	}

	check(<-done)
	if !opened.IsEncrypted() {
		t.Errorf("the node would start in %s", opened.DataDir)
	}
	control, err := listen(t.Context(), "unix", cfg.ControlSocket) // as the node does next
	check(err)
	control.Close()
}
