package cli

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/net/dns/dnsmessage"

	"posthouse/appliance/core/api/apitest"
	"posthouse/appliance/demo/loopback"
)

// listeners are the keys of [listen]. A script finds the port of each in a variable such as
// $SMTP_PORT; all its nodes use the same ports. Nothing listens on $CLOSED_PORT.
var listeners = []string{"smtp", "submission", "submissions", "imap", "imaps", "pop3s", "ldaps", "https", "http", "mesh"}

func portVariable(listener string) string { return strings.ToUpper(listener) + "_PORT" }

// scriptNodes are the loopback network of one script and the nodes configured in it.
type scriptNodes struct {
	network netip.Prefix
	dns     string // address:port
	nodes   []apitest.Node
}

type scriptNodesKey struct{}

// reserveNetwork gives a script its own loopback network, free ports and a DNS server.
func reserveNetwork(e *testscript.Env) error {
	network, err := loopback.ReserveAny(nil)
	if err != nil {
		return err
	}
	e.Defer(network.Release)
	names := append(slices.Clone(listeners), "closed")
	ports, err := loopback.FreePorts(loopback.Host(network.Prefix, 1), len(names))
	if err != nil {
		return err
	}
	for i, name := range names {
		e.Setenv(portVariable(name), strconv.Itoa(ports[i]))
	}
	dns, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	e.Defer(func() { dns.Close() })
	go serveEmptyDNS(dns)
	e.Values[scriptNodesKey{}] = &scriptNodes{network: network.Prefix, dns: dns.LocalAddr().String()}
	return nil
}

// internalZone is the one zone that the scripts' DNS server has. It names no public server, so the public records are hidden.
const internalZone = "hidden.example.com."

// serveEmptyDNS answers every query with NXDOMAIN until conn is closed.
func serveEmptyDNS(conn net.PacketConn) {
	zone := dnsmessage.MustNewName(internalZone)
	buffer := make([]byte, 1500)
	for {
		n, from, err := conn.ReadFrom(buffer)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		if m.Unpack(buffer[:n]) != nil || len(m.Questions) == 0 {
			continue
		}

		m.Response = true
		m.RecursionAvailable = true
		m.RCode = dnsmessage.RCodeNameError
		if strings.HasSuffix(m.Questions[0].Name.String(), internalZone) {
			header := dnsmessage.ResourceHeader{Name: zone, Class: dnsmessage.ClassINET}
			m.Authorities = []dnsmessage.Resource{{Header: header, Body: &dnsmessage.SOAResource{NS: zone, MBox: zone}}}
		}
		if reply, err := m.Pack(); err == nil {
			conn.WriteTo(reply, from)
		}
	}
}

// configure NAME [LINE...] writes NAME.toml for a node with its own address, adds the given
// lines, and selects the node as "on" does. NAME_2 is a second machine for the office NAME.
//
// Unless a line says otherwise, the node uses neither the host's DNS nor its rspamd: no name
// exists, and rspamd refuses connections.
func configure(ts *testscript.TestScript, _ bool, args []string) {
	s := ts.Value(scriptNodesKey{}).(*scriptNodes)
	name, lines := args[0], slices.Clone(args[1:])
	office, _, _ := strings.Cut(name, "_")
	socket := ts.MkAbs(name + ".sock")
	s.nodes = append(s.nodes, apitest.Node{Name: office, Socket: socket})
	ip := loopback.Host(s.network, len(s.nodes)).String()
	at := func(listener string) string { return net.JoinHostPort(ip, ts.Getenv(portVariable(listener))) }

	for key, value := range map[string]string{"resolver": s.dns, "rspamd": at("closed")} {
		if !slices.ContainsFunc(lines, func(l string) bool { return strings.HasPrefix(l, key) }) {
			lines = append(lines, fmt.Sprintf("%s = %q", key, value))
		}
	}
	text := fmt.Sprintf("name = %q\nhost = %q\ndata = %q\ncontrol_socket = %q\n%s\n\n[listen]\n",
		office, office+".company.test", ts.MkAbs(name), socket, strings.Join(lines, "\n"))
	for _, listener := range listeners {
		text += fmt.Sprintf("%s = %q\n", listener, at(listener))
	}
	ts.Check(os.WriteFile(ts.MkAbs(name+".toml"), []byte(text), 0o600))
	ts.Setenv("ADDRESS_"+name, ip)
	on(ts, false, []string{name})
}

// on NAME directs the commands that follow to that node, once it has applied the changes made so far.
func on(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: on NODE")
	}
	barrier(ts)
	ts.Setenv("POSTHOUSE_SOCKET", ts.MkAbs(args[0]+".sock"))
	ts.Setenv("ADDRESS", ts.Getenv("ADDRESS_"+args[0]))
}

// barrier waits until the script's nodes have applied all changes of the selected node.
func barrier(ts *testscript.TestScript) {
	nodes := ts.Value(scriptNodesKey{}).(*scriptNodes).nodes
	if len(nodes) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	ts.Check(apitest.Barrier(ctx, ts.Getenv("POSTHOUSE_SOCKET"), nodes))
}

// listenerAddress returns the address:port of a listener of the selected node.
func listenerAddress(ts *testscript.TestScript, listener string) string {
	return net.JoinHostPort(ts.Getenv("ADDRESS"), ts.Getenv(portVariable(listener)))
}
