package ldapdir

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"posthouse/mesh/directory"
)

// tlv is a BER element (X.690) of any length.
func tlv(tag byte, parts ...string) string {
	body := strings.Join(parts, "")
	return string([]byte{tag, 0x84, byte(len(body) >> 24), byte(len(body) >> 16), byte(len(body) >> 8), byte(len(body))}) + body
}

func message(id, op string) string { return tlv(0x30, id, op) }

func text(s string) string { return tlv(4, s) }

func result(op, code byte, why string) string {
	return tlv(op, "\x0a\x01"+string(code), text(""), text(why))
}

func found(dn string, attribute string, values ...string) string {
	for i, v := range values {
		values[i] = text(v)
	}
	return tlv(0x64, text(dn), tlv(0x30, tlv(0x30, text(attribute), tlv(0x31, values...))))
}

// request reads a message and returns its encoded ID and its operation.
func request(r *bufio.Reader) (id, op string, err error) {
	element := func(r io.ByteReader) (tag byte, n int) {
		tag, err = r.ReadByte()
		l, _ := r.ReadByte()
		n = int(l)
		if l&0x80 != 0 {
			n = 0
			for range l & 0x7f {
				b, _ := r.ReadByte()
				n = n<<8 | int(b)
			}
		}
		return tag, n
	}
	_, n := element(r)
	if err != nil {
		return "", "", err
	}
	body := make([]byte, n)
	if _, err = io.ReadFull(r, body); err != nil {
		return "", "", err
	}
	return string(body[:2+body[1]]), string(body[2+body[1]:]), nil
}

// server starts a loopback server that calls answer for each request. answer writes complete messages.
func server(t testing.TB, answer func(w io.Writer, id, op string)) Server {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				for r := bufio.NewReader(c); ; {
					id, op, err := request(r)
					if err != nil {
						return
					}
					answer(c, id, op)
				}
			}()
		}
	}()
	return Server{URL: "ldap://" + l.Addr().String()}
}

var client = &Client{Dial: new(net.Dialer).DialContext}

func TestEndlessResponseIsCutOff(t *testing.T) {
	s := server(t, func(w io.Writer, id, _ string) {
		many := strings.Repeat(message(id, found("cn=anna", "cn", strings.Repeat("a", 50_000))), 20)
		for {
			if _, err := io.WriteString(w, many); err != nil {
				return
			}
		}
	})
	c := *client
	c.max = 4 << 20
	got, err := c.Read(t.Context(), s, Reader{}, "dc=test", "")
	var f *Fault
	if !errors.As(err, &f) || f.Code != Broken {
		t.Errorf("%d entries, %v", len(got.Entries), err)
	}
}

func TestRangedAttributesAreFetchedInFull(t *testing.T) {
	s := server(t, func(w io.Writer, id, op string) {
		e := found("cn=all", "member;range=0-1", "CN=a", "cn = b")
		if strings.Contains(op, "member;range=2-*") {
			e = found("cn=all", "member;range=2-3", "cn=c", "cn=d")
		} else if strings.Contains(op, "member;range=4-*") {
			e = found("cn=all", "member;range=4-*", "cn=e")
		}
		io.WriteString(w, message(id, e)+message(id, result(0x65, 0, "")))
	})
	got, err := client.Read(t.Context(), s, Reader{}, "dc=test", "")
	if es := got.Entries; err != nil || len(es) != 1 || strings.Join(es[0].Values["member"], " ") != "cn=a cn=b cn=c cn=d cn=e" {
		t.Errorf("%+v, %v", es, err)
	}
}

func TestReadReturnsPartialResultWithError(t *testing.T) {
	s := server(t, func(w io.Writer, id, _ string) {
		io.WriteString(w, message(id, found("cn=anna", "cn", "anna")))
		w.(net.Conn).Close()
	})
	if got, err := client.Read(t.Context(), s, Reader{}, "dc=test", ""); len(got.Entries) != 1 || err == nil {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestBindResults(t *testing.T) {
	const ad = "80090308: LdapErr: DSID-0C090439, comment: AcceptSecurityContext error, data %s, v4563"
	for _, x := range []struct {
		code byte
		why  string
		want Answer
	}{
		{0, "", Right}, {49, "", Wrong}, {49, fmt.Sprintf(ad, "52e"), Wrong},
		{49, fmt.Sprintf(ad, "525"), Refused}, {49, fmt.Sprintf(ad, "2030"), Refused}, {53, "", Refused},
		{49, fmt.Sprintf(ad, "775"), AccountLocked}, {49, fmt.Sprintf(ad, "532"), PasswordExpired},
		{49, fmt.Sprintf(ad, "773"), PasswordMustChange}, {49, fmt.Sprintf(ad, "701"), AccountExpired},
		{49, fmt.Sprintf(ad, "533"), AccountDisabled}, {49, fmt.Sprintf(ad, "530"), OutsideHours},
		{49, fmt.Sprintf(ad, "531"), ComputerNotAllowed},
		{51, "", 0}, {80, "", 0},
	} {
		s := server(t, func(w io.Writer, id, _ string) { io.WriteString(w, message(id, result(0x61, x.code, x.why))) })
		if got, err := client.CheckPassword(t.Context(), s, Account{DN: "cn=anna"}, "secret"); got != x.want || (err == nil) != (x.want != 0) {
			t.Errorf("%d %s: %v, %v", x.code, x.why, got, err)
		}
	}
}

func TestAskAlsoTriesFormerDN(t *testing.T) {
	for _, x := range []struct {
		name, former, is string // is: the ID of the entry that has the former DN on the server
		want             Answer
		asked            int
	}{
		{"the server does not know the new name", "cn=mala", "eva", Right, 2},
		{"the server does not say who has it", "cn=mala", "", Right, 2},
		{"somebody else has it now", "cn=mala", "jana", Wrong, 2},
		{"it is the same but for capitals and blanks", "CN=Velka, OU=Staff", "eva", Wrong, 1},
		{"there is none", "", "eva", Wrong, 1},
	} {
		asked := 0
		s := server(t, func(w io.Writer, id, op string) {
			switch {
			case op[0] == 0x63 && x.is != "": // a search
				io.WriteString(w, message(id, found(x.former, "entryUUID", x.is))+message(id, result(0x65, 0, "")))
			case op[0] == 0x63:
				io.WriteString(w, message(id, result(0x65, 32, "")))
			case strings.Contains(op, "cn=mala"):
				asked++
				io.WriteString(w, message(id, result(0x61, 0, "")))
			default:
				asked++
				io.WriteString(w, message(id, result(0x61, 49, "")))
			}
		})
		got, err := client.CheckPassword(t.Context(), s, Account{ID: "eva", DN: "cn=velka,ou=staff", Former: x.former}, "secret")
		if got != x.want || err != nil || asked != x.asked {
			t.Errorf("%s: %v, %v, asked %d times", x.name, got, err, asked)
		}
	}
}

func TestUnresponsiveServerTimesOut(t *testing.T) {
	s := server(t, func(io.Writer, string, string) {})
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	var f *Fault
	if got, err := client.CheckPassword(ctx, s, Account{DN: "cn=anna"}, "secret"); got != 0 || !errors.As(err, &f) || f.Code != Timeout {
		t.Errorf("%v, %v", got, err)
	}
}

func TestAskFailsOverToNextServer(t *testing.T) {
	s := server(t, func(w io.Writer, id, _ string) { io.WriteString(w, message(id, result(0x61, 0, ""))) })
	c := &Client{Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == "silent:389" {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}}
	ctx, cancel := context.WithTimeout(t.Context(), 600*time.Millisecond)
	defer cancel()
	servers := Server{URL: "ldap://127.0.0.1:1 ldap://silent " + s.URL}
	if got, err := c.CheckPassword(ctx, servers, Account{DN: "cn=anna"}, "secret"); got != Right {
		t.Errorf("%v, %v", got, err)
	}
}

func TestParseURL(t *testing.T) {
	for s, want := range map[string]string{
		"ldaps://dc1.company.test": "ldaps://dc1.company.test", "ldap://[::1]:3890": "ldap://[::1]:3890",
		"dc1.company.test": "ldaps://dc1.company.test", "dc1, ldap://dc2:3890": "ldaps://dc1 ldap://dc2:3890",
		"https://dc1": "", "ldaps://": "", "ldaps://anna:secret@dc1": "", "ldaps://dc1/dc=test??sub": "", " ": "", "dc1 https://dc2": "",
	} {
		if got, err := ParseURL(s); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v", s, got, err)
		}
	}
}

func FuzzAnswer(f *testing.F) {
	f.Add([]byte(message("\x02\x01\x01", found("ou=a,dc=b", "member;range=0-1", "cn=a\\"))+message("\x02\x01\x01", result(0x65, 0, ""))),
		"cn=a+ou=\\2c")
	f.Add([]byte(message("\x02\x01\x01", result(0x61, 49, ""))), "#04")
	f.Fuzz(func(t *testing.T, raw []byte, dn string) {
		dnCache{}.normalize(dn)
		c := &Client{Dial: func(context.Context, string, string) (net.Conn, error) {
			here, there := net.Pipe()
			go io.Copy(io.Discard, there)
			go func() { there.Write(raw); there.Close() }()
			return local{here}, nil
		}}
		got, err := c.Read(t.Context(), Server{URL: "ldap://localhost"}, Reader{}, "dc=test", "")
		if err == nil {
			directory.Map(got.Entries, ours, time.Now())
		}
	})
}

// local makes a connection appear to be over loopback.
type local struct{ net.Conn }

func (local) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 389} }
