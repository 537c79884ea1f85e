package simtest

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	ber "github.com/go-asn1-ber/asn1-ber"
	"github.com/go-ldap/ldap/v3"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// TestConcurrentEditsOfAccountsAreAllKept changes each list from three offices at the same time, over slow lines.
func TestConcurrentEditsOfAccountsAreAllKept(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		const count, team, sender = 6, "team@" + Domain, "hq@" + Domain
		hq := w.Office("hq").API()
		addresses := func(prefix string) (all []string) {
			for i := range count {
				all = append(all, fmt.Sprintf("%s%d@%s", prefix, i, Domain))
			}
			return all
		}
		users, renamed, aliases := addresses("user"), addresses("renamed"), addresses("alias")
		concurrently := func(edit func(c *api.Client, i int) error) {
			w.Until("all offices are up to date", time.Minute, w.Equal)
			var writers sync.WaitGroup
			for i := range count {
				writers.Go(func() {
					if err := edit(w.Office(three[i%3]).API(), i); err != nil {
						t.Errorf("edit %d: %v", i, err)
					}
				})
			}
			writers.Wait()
			w.Until("all offices have the changes", time.Minute, w.Equal)
		}
		expect := func(list string, got, want []string) {
			t.Helper()
			if got = slices.Sorted(slices.Values(got)); !slices.Equal(got, want) {
				t.Errorf("the %s are %v, want %v", list, got, want)
			}
		}
		user := func(address string) apitypes.User {
			u, err := api.ChangeUser.Call(Ctx(), hq, apitypes.UserChange{Address: address})
			succeeds(t, err)
			return u
		}
		for _, address := range append(slices.Clone(users), "eva@"+Domain) {
			succeeds(t, api.CreateUser.Do(Ctx(), hq, apitypes.UserChange{Address: address}))
		}
		succeeds(t, api.PutGroup.Do(Ctx(), hq, apitypes.GroupChange{Group: apitypes.Group{Address: team, Members: []string{sender}}}),
			api.ChangeUser.Do(Ctx(), hq, apitypes.UserChange{Address: sender, SendAs: &users}))
		w.Slow(slowLine, "plzen", "praha").From("hq")

		concurrently(func(c *api.Client, i int) error {
			return api.PutGroup.Do(Ctx(), c,
				apitypes.GroupChange{BaseMembers: []string{sender}, Group: apitypes.Group{Address: team, Members: []string{users[i]}}})
		})
		groups, err := api.Groups.Call(Ctx(), hq)
		succeeds(t, err)
		expect("members", groups[slices.IndexFunc(groups, func(g apitypes.Group) bool { return g.Address == team })].Members, users)

		concurrently(func(c *api.Client, i int) error {
			return api.ChangeUser.Do(Ctx(), c, apitypes.UserChange{Address: "eva@" + Domain, AddSendAs: &[]string{users[i], users[0]}})
		})
		expect("added send-as addresses", user("eva@"+Domain).SendAs, users)

		concurrently(func(c *api.Client, i int) error {
			return api.ChangeUser.Do(Ctx(), c, apitypes.UserChange{Address: users[i], NewAddress: &renamed[i]})
		})
		expect("send-as addresses after the renames", user(sender).SendAs, renamed)

		concurrently(func(c *api.Client, i int) error {
			return api.ChangeUser.Do(Ctx(), c, apitypes.UserChange{Address: "eva@" + Domain, NewAddress: &aliases[i]})
		})
		eva := user("eva@" + Domain)
		expect("addresses of a renamed user", append(eva.Aliases, eva.Address), append(slices.Clone(aliases), "eva@"+Domain))

		concurrently(func(c *api.Client, i int) error { return api.DeleteAlias.Do(Ctx(), c, eva.Aliases[i]) })
		expect("remaining aliases", user(eva.Address).Aliases, nil)
	})
}

// concurrentEdits are pairs of edits to one stored record. Each story makes them at the same time, one at the master and
// one at an office with a slow line, so that the second is derived from a record that the first has replaced.
var concurrentEdits = []struct {
	name     string
	prepare  func(t *testing.T, w *World, c *api.Client)
	atMaster func(c *api.Client) error
	atBranch func(c *api.Client) error
	// result describes the record after both edits.
	result func(c *api.Client) (any, error)
	want   string
}{{
	name: "sender and network of a device",
	prepare: func(t *testing.T, _ *World, c *api.Client) {
		succeeds(t, api.CreateUser.Do(Ctx(), c, apitypes.UserChange{Address: "scans@" + Domain}),
			api.PutDevice.Do(Ctx(), c, apitypes.Device{Name: "copier", Network: "10.1.0.0/24", Sender: "scans@" + Domain}))
	},
	atMaster: func(c *api.Client) error {
		// The other office corrects the device's sender once it has seen the deletion.
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
			if deleted, err := api.DeletedUsers.Call(Ctx(), c); err != nil || len(deleted) > 0 {
				break
			}
		}
		time.Sleep(slowLine / 2)
		return api.PutDevice.Do(Ctx(), c, apitypes.Device{Name: "copier", Network: "10.2.0.0/24", Sender: "hq@" + Domain})
	},
	atBranch: func(c *api.Client) error { return api.DeleteUser.Do(Ctx(), c, "scans@"+Domain) },
	result:   func(c *api.Client) (any, error) { return api.Devices.Call(Ctx(), c) },
	want:     "[{copier 10.2.0.0/24 hq@" + Domain + "}]",
}, {
	name: "groups and quota of new users",
	prepare: func(t *testing.T, _ *World, c *api.Client) {
		succeeds(t, api.PutGroup.Do(Ctx(), c, apitypes.GroupChange{Group: apitypes.Group{Address: "team@" + Domain}}))
	},
	atMaster: func(c *api.Client) error {
		return api.ChangeUserDefaults.Do(Ctx(), c, apitypes.UserDefaultsChange{Office: "hq", Groups: &[]string{"team@" + Domain}})
	},
	atBranch: func(c *api.Client) error {
		return api.ChangeUserDefaults.Do(Ctx(), c, apitypes.UserDefaultsChange{Office: "hq", Quota: new(int64(5_000_000))})
	},
	result: func(c *api.Client) (any, error) {
		all, err := api.UserDefaults.Call(Ctx(), c)
		return slices.DeleteFunc(all, func(d apitypes.UserDefaults) bool { return d.Office != "hq" }), err
	},
	want: "[{hq 5000000 [team@" + Domain + "]}]",
}, {
	name: "servers and home rules of a directory",
	prepare: func(t *testing.T, w *World, c *api.Client) {
		w.serveDirectory(t)
		succeeds(t, api.CreateDirectory.Do(Ctx(), c, apitypes.DirectoryChange{URL: new(directoryURL), BaseDN: new("dc=company")}))
	},
	atMaster: func(c *api.Client) error {
		return api.ChangeDirectory.Do(Ctx(), c, apitypes.DirectoryChange{Name: "company", Office: "praha", URL: new(directoryURL),
			HomeRules: []string{"plzen"}})
	},
	atBranch: func(c *api.Client) error {
		return api.ChangeDirectory.Do(Ctx(), c, apitypes.DirectoryChange{Name: "company", Office: "plzen", URL: new(directoryURL)})
	},
	result: func(c *api.Client) (any, error) {
		all, err := api.Directories.Call(Ctx(), c)
		if len(all) != 1 {
			return all, err
		}
		return [][]string{slices.Sorted(maps.Keys(all[0].Offices)), all[0].HomeRules}, err
	},
	want: "[[plzen praha] [plzen]]",
}}

const slowLine = 150 * time.Millisecond

func TestConcurrentEditsOfARecordAreBothKept(t *testing.T) {
	for _, edits := range concurrentEdits {
		t.Run(edits.name, func(t *testing.T) {
			runMesh(t, three, func(t *testing.T, w *World) {
				hq := w.Office("hq").API()
				edits.prepare(t, w, hq)
				w.Until("all offices have the record", time.Minute, w.Equal)
				w.Slow(slowLine, "plzen").From("hq", "praha")
				atBranch := make(chan error, 1)
				go func() { atBranch <- edits.atBranch(w.Office("plzen").API()) }()
				succeeds(t, edits.atMaster(hq), <-atBranch)
				w.Until("all offices have the changes", time.Minute, w.Equal)
				if got, err := edits.result(hq); err != nil || fmt.Sprint(got) != edits.want {
					t.Errorf("got %v, %v; want %s", got, err, edits.want)
				}
			})
		})
	}
}

// The directory has a loopback address on the simulated network, because only such a server may be read without TLS.
const (
	directoryAddress = "127.0.0.1:389"
	directoryURL     = "ldap://" + directoryAddress
)

// serveDirectory answers every LDAP search at directoryURL with one entry, until the test ends.
func (w *World) serveDirectory(t *testing.T) {
	l, err := w.listen(directoryAddress)
	succeeds(t, err)
	t.Cleanup(func() { l.Close() })
	sequence := func(class ber.Class, tag ber.Tag, children ...*ber.Packet) *ber.Packet {
		p := ber.Encode(class, ber.TypeConstructed, tag, nil, "")
		for _, child := range children {
			p.AppendChild(child)
		}
		return p
	}
	list := func(children ...*ber.Packet) *ber.Packet {
		return sequence(ber.ClassUniversal, ber.TagSequence, children...)
	}
	text := func(s string) *ber.Packet {
		return ber.NewString(ber.ClassUniversal, ber.TypePrimitive, ber.TagOctetString, s, "")
	}
	entry := sequence(ber.ClassApplication, ldap.ApplicationSearchResultEntry, text("uid=eva,dc=company"),
		list(list(text("entryUUID"), list(text("00000000-0000-4000-8000-000000000001")))))
	done := sequence(ber.ClassApplication, ldap.ApplicationSearchResultDone,
		ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagEnumerated, ldap.LDAPResultSuccess, ""), text(""), text(""))
	serve := func(conn net.Conn) {
		defer conn.Close()
		for {
			request, err := ber.ReadPacket(conn)
			if err != nil || request.Children[1].Tag != ldap.ApplicationSearchRequest {
				return
			}
			conn.Write(append(list(request.Children[0], entry).Bytes(), list(request.Children[0], done).Bytes()...))
		}
	}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go serve(conn)
		}
	}()
}
