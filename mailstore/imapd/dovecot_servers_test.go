package imapd_test

import (
	"bufio"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/imapd"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mesh"
	"posthouse/simtest/need"
	"posthouse/simtest/testcert"
)

// posthouseServer is our server on a loopback port with TLS. It accepts any password.
type posthouseServer struct {
	store   *mailstore.Store
	address string
	tls     *tls.Config
}

type noLoginDelay struct{}

func (noLoginDelay) Failed(netip.Addr, string, time.Time) time.Duration { return 0 }

func mailboxOf(user string) (id mesh.MailboxID) {
	sum := sha256.Sum256([]byte(user))
	copy(id[:], sum[:])
	return id
}

func startPosthouse(t *testing.T) *posthouseServer {
	t.Helper()
	j := journaltest.NewDisk(t).Open(t)
	store := mailstore.New(j, mailstore.Options{})
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(func() { cancel(); store.Close() })
	if err := j.Start(ctx); err != nil {
		t.Fatal(err)
	}
	certificate, roots := testcert.For("imap.company.test")
	server := imapd.New(imapd.Config{}, imapd.Deps{
		Login: func(_ context.Context, user, _ string, _ netip.Addr) (imapd.Account, error) {
			return imapd.Account{User: user, Mailbox: mailboxOf(user)}, nil
		},
		Mailbox:  access.New(access.Deps{OpenMailbox: store.Mailbox, NewDraft: j.NewDraft, WaitForSpace: j.Admit}).Mailbox,
		Failures: noLoginDelay{}, TLS: certificate,
	})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error)
	go func() { served <- server.Serve(t.Context(), listener, true) }()
	t.Cleanup(func() {
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return &posthouseServer{store, listener.Addr().String(), &tls.Config{RootCAs: roots, ServerName: "imap.company.test"}}
}

// addUser creates a mailbox and returns a function that opens an authenticated session in it.
func (p *posthouseServer) addUser(t *testing.T, user string) func() *wire {
	t.Helper()
	if err := p.store.Create(t.Context(), mailboxOf(user), 0); err != nil {
		t.Fatal(err)
	}
	return func() *wire {
		conn, err := tls.Dial("tcp", p.address, p.tls)
		return logIn(t, conn, err, user)
	}
}

var specialFolders = []string{"Archive", "Drafts", "Junk", "Sent", "Trash"}

// Dovecot 2.3 (Debian 12) and 2.4 (Debian 13) name some settings differently.
const (
	dovecot23Config = `
mail_location = mdbox:~/mail:LAYOUT=index:NO-NOSELECT
disable_plaintext_auth = no
passdb {
  driver = static
  args = password=secret
}
mail_home = DIR/users/%u
`
	dovecot24Config = `dovecot_config_version = 2.4.0
dovecot_storage_version = 2.4.0
mail_driver = mdbox
mail_path = ~/mail
mailbox_list_layout = index
auth_allow_cleartext = yes
passdb static {
  password = secret
}
mail_home = DIR/users/%{user}
`
	dovecotConfig = `
base_dir = DIR/run
state_dir = DIR/run
log_path = DIR/log
info_log_path = /dev/null
protocols = imap
listen = 127.0.0.1
ssl = no
mail_uid = 65534
mail_gid = 65534
mail_fsync = never
service imap-login {
  inet_listener imap {
    port = 0
  }
  unix_listener DIR/imap {
    mode = 0600
  }
}
namespace inbox {
  inbox = yes
  separator = /
`
)

// dovecotServer is a private Dovecot on a Unix socket, with a mailbox for any user.
type dovecotServer struct{ socket string }

func startDovecot(t *testing.T) *dovecotServer {
	t.Helper()
	const program = "/usr/sbin/dovecot"
	version, err := exec.Command(program, "--version").Output()
	if err != nil || os.Getuid() != 0 {
		need.Missing(t, "Dovecot and root")
	}
	dir, err := os.MkdirTemp("", "dovecot-") // Dovecot's users cannot enter t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	config := dovecot24Config + dovecotConfig
	if strings.HasPrefix(string(version), "2.3") {
		config = dovecot23Config + dovecotConfig
	}
	for _, name := range specialFolders {
		config += "  mailbox " + name + " {\n    special_use = \\" + name + "\n  }\n"
	}
	file, users := filepath.Join(dir, "dovecot.conf"), filepath.Join(dir, "users")
	if err := errors.Join(os.WriteFile(file, []byte(strings.ReplaceAll(config, "DIR", dir)+"}\n"), 0o644),
		os.Chmod(dir, 0o755), os.Mkdir(users, 0o700), os.Chown(users, 65534, 65534)); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(program, "-F", "-c", file)
	cmd.Env = append(os.Environ(), "TZ=UTC") // Dovecot compares internal dates in its own time zone
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // with its children
		cmd.Wait()
		if log, _ := os.ReadFile(filepath.Join(dir, "log")); t.Failed() {
			t.Logf("Dovecot's log:\n%s", log)
		}
	})
	d := &dovecotServer{filepath.Join(dir, "imap")}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		conn, err := net.Dial("unix", d.socket)
		if err == nil {
			conn.Close()
			return d
		}
		if time.Now().After(deadline) {
			t.Fatal("Dovecot did not start: ", err)
		}
	}
}

// addUser creates the folders of a new mailbox here, and returns a function that opens an authenticated session.
func (d *dovecotServer) addUser(t *testing.T, user string) func() *wire {
	t.Helper()
	open := func() *wire {
		conn, err := net.Dial("unix", d.socket)
		return logIn(t, conn, err, user)
	}
	w := open()
	defer w.conn.Close()
	w.mustSucceed(t, "SUBSCRIBE INBOX")
	for _, name := range specialFolders {
		w.mustSucceed(t, "CREATE "+name)
		w.mustSucceed(t, "SUBSCRIBE "+name)
	}
	return open
}

func logIn(t *testing.T, conn net.Conn, dialErr error, user string) *wire {
	t.Helper()
	if dialErr != nil {
		t.Fatal(dialErr)
	}
	t.Cleanup(func() { conn.Close() })
	w := &wire{conn: conn, in: bufio.NewReader(conn)}
	w.mustSucceed(t, "LOGIN "+user+" secret") // also reads the greeting
	return w
}
