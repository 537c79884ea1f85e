package processes

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
	"posthouse/simtest/need"
)

// append stores n messages in a folder as a user who has access to it.
func (m *Mesh) append(t testing.TB, u demo.User, folder string, n int) {
	t.Helper()
	const atOnce = 8
	var wg sync.WaitGroup
	at := m.Node(u.Home)
	for k := range atOnce {
		wg.Go(func() {
			port := net.JoinHostPort(at.Address, strconv.Itoa(at.Ports.IMAPS))
			c, err := imapclient.DialTLS(port, &imapclient.Options{TLSConfig: m.TLS(at.Address)})
			if err != nil {
				t.Error(err)
				return
			}
			defer c.Close()
			if err := c.Login(u.Address, u.Password).Wait(); err != nil {
				t.Error(err)
				return
			}
			for i := k * n / atOnce; i < (k+1)*n/atOnce; i++ {
				text := Text(fmt.Sprintf("old %d", i), "customer@example.net", "info@company.test")
				a := c.Append(folder, int64(len(text)), &imap.AppendOptions{Flags: []imap.Flag{imap.FlagSeen}, Time: time.Now().Add(-time.Hour)})
				io.WriteString(a, text)
				a.Close()
				if _, err := a.Wait(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
}

// The shared mailbox is at another office, with a round-trip time of 30 ms, and has thousands of messages. No account
// is added for it. Thunderbird also reads the ACLs of shared folders, and resynchronizes with and without CONDSTORE.
func TestPartASharedMailboxInThunderbird(t *testing.T) {
	t.Parallel()
	need.Programs(t, "thunderbird", "Xvfb", "ip", "nft", "unshare")
	if !namespaced(t) {
		return
	}
	m := up(t, []string{"hq", "plzen"})
	u, colleague := m.User("hq", 0), m.User("plzen", 1)
	home := "plzen"
	if _, err := api.CreateSharedMailbox.Call(t.Context(), m.API("hq"), apitypes.SharedMailboxChange{Address: "info@company.test", Home: &home,
		Add: []string{u.Address, colleague.Address}}); err != nil {
		t.Fatal(err)
	}
	old := Count(2000, 20_000)
	m.append(t, colleague, "Shared/info", old)

	if _, err := api.ShareFolder.Call(t.Context(), m.API("plzen"), apitypes.FolderShare{Owner: colleague.Address, Folder: "Sent",
		With:   u.Address,
		Access: apitypes.AccessRead}); err != nil {
		t.Fatal(err)
	}
	if _, err := api.ShareFolder.Call(t.Context(), m.API("hq"), apitypes.FolderShare{Owner: u.Address, Folder: "INBOX",
		With: colleague.Address, Access: apitypes.AccessRead}); err != nil {
		t.Fatal(err)
	}

	farAway(t, 15*time.Millisecond, m.Node("hq").Address, m.Node("plzen").Address)
	d := newDesk(t, m)
	d.setsUp(u)
	d.until("the mailbox is among the folders", func() bool {
		return slices.ContainsFunc(ask[[]string](d, "list(arguments[0])", folder+" .name"), func(s string) bool { return s == "info" })
	})
	name, _, _ := strings.Cut(colleague.Address, "@")
	d.until("so is the folder that a colleague shares, below the name", func() bool {
		all := ask[[]string](d, "list(arguments[0])", folder+" .name")
		return slices.Contains(all, name) && slices.Contains(all[slices.Index(all, name):], "Sent")
	})
	began := time.Now()
	d.chooses(folder+" .name", "info")
	d.until("its list is there", func() bool {
		return strings.Contains(strings.Join(ask[[]string](d, "list(arguments[0])", message), "\n"), "old ")
	})
	t.Logf("the list of %d messages came after %v", old, time.Since(began))

	s, err := m.Submit(colleague, "plzen")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	var id string
	for _, when := range []string{"while Thunderbird still fetches the old ones", "afterwards"} {
		id, began = NewID(), time.Now()
		if err := s.Send(id, "info@company.test"); err != nil {
			t.Fatal(err)
		}
		for !strings.Contains(strings.Join(ask[[]string](d, "list(arguments[0])", message), "\n"), id) {
			if time.Since(began) > 5*time.Minute {
				t.Fatalf("a new message is not in the list. On the screen:\n%s", ask[string](d, "text()"))
			}
			time.Sleep(100 * time.Millisecond)
		}
		t.Logf("%s, a new message came after %v", when, time.Since(began))
		time.Sleep(5 * time.Second) // Thunderbird pauses before it enters IDLE
	}
	d.checkACLs(colleague)
	d.checkResynchronization(u, "Inbox", "INBOX")
	d.checkResynchronization(colleague, "info", "Shared/info")
	d.answers(id)
	d.reads(notSent) // Thunderbird asks about the certificate of this server after that
}
