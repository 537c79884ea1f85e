package ldapdir

import (
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"posthouse/mesh"
	"posthouse/mesh/directory"
	"posthouse/mesh/directory/slapdtest"
)

func ours(domain string) string {
	if mesh.DomainKey(domain) == "company.test" {
		return "company.test"
	}
	return ""
}

var reader = Reader{slapdtest.Reader, slapdtest.ReaderPassword}

func TestPartReadRFC2307Tree(t *testing.T) {
	s := slapdtest.Start(t, slapdtest.RFC2307("Plzen", 1200))
	c := &Client{Dial: new(net.Dialer).DialContext}
	server := Server{s.URL, s.CA}
	got, err := c.Read(t.Context(), server, reader, slapdtest.Base, "")
	if err != nil {
		t.Fatal(err)
	}
	f, err := directory.Map(got.Entries, ours, time.Now())
	if err != nil || len(f.People) != 1200 || len(f.Groups) != 2 || len(f.Unaddressed) != 0 {
		t.Fatalf("%d people, %d groups, %d without an address: %v", len(f.People), len(f.Groups), len(f.Unaddressed), err)
	}
	for _, g := range f.Groups {
		if want := map[string]int{"staff@company.test": 1200, "leaders@company.test": 3}[g.Address]; len(g.Members) != want {
			t.Errorf("%s has %d members", g.Address, len(g.Members))
		}
	}
	p := f.People[7]
	if p.Address != "u7@company.test" || p.Login != "u7" || p.Name != "Person 7" || p.ID == "" || p.Units[0] != "Plzen" {
		t.Errorf("%+v", p)
	}
	for _, x := range []struct {
		name, dn, password string
		want               Answer
	}{
		{"the right one", p.DN, slapdtest.Password(7), Right},
		{"a wrong one", p.DN, slapdtest.Password(8), Wrong},
		{"an empty one", p.DN, "", Wrong},
		{"a blank one", p.DN, "  ", Wrong},
		{"one with a zero byte", p.DN, slapdtest.Password(7) + "\x00", Wrong},
		{"nobody", "", slapdtest.Password(7), Wrong},
	} {
		if got, err := c.CheckPassword(t.Context(), server, Account{DN: x.dn}, x.password); got != x.want || err != nil {
			t.Errorf("%s: %v, %v", x.name, got, err)
		}
	}
	if got, err := c.Read(t.Context(), server, reader, slapdtest.Base, "(uid=u1*)"); err != nil || len(got.Entries) != 1+10+100+200+2 {
		t.Errorf("a filter leaves %d entries, %v", len(got.Entries), err)
	}
}

func TestPartReadActiveDirectoryTree(t *testing.T) {
	s := slapdtest.Start(t, slapdtest.ActiveDirectory("Praha", 600))
	c := &Client{Dial: new(net.Dialer).DialContext}
	got, err := c.Read(t.Context(), Server{s.URL, s.CA}, reader, slapdtest.Base, "")
	if err != nil {
		t.Fatal(err)
	}
	f, err := directory.Map(got.Entries, ours, time.Now())
	if err != nil || len(f.People) != 600 || len(f.Groups) != 1 || len(f.Groups[0].Members) != 600 {
		t.Fatalf("%d people, %d groups: %v", len(f.People), len(f.Groups), err)
	}
	p := f.People[258]
	if p.ID != "ff000000000000000000000000000102" || p.Login != "a258" || p.Address != "first.258@company.test" ||
		strings.Join(p.Aliases, " ") != "alias.258@company.test a258@company.test" ||
		strings.Join(p.Groups, " ") != "field sales" {
		t.Errorf("%+v", p)
	}
}

// With Debian's defaults, OpenLDAP returns 500 entries. It returns all of them once the fault's advice is applied.
func TestPartOpenLDAPSizeLimitAndAdvice(t *testing.T) {
	s := slapdtest.Start(t, slapdtest.RFC2307("Plzen", 600))
	c := &Client{Dial: new(net.Dialer).DialContext}
	s.Limit("")
	got, err := c.Read(t.Context(), Server{s.URL, s.CA}, reader, slapdtest.Base, "")
	var f *Fault
	if !errors.As(err, &f) || f.Code != Limit || len(got.Entries) != 500 {
		t.Fatalf("%d entries, %v", len(got.Entries), err)
	}
	t.Log(f.Text, f.Next)
	_, line, _ := strings.Cut(f.Next, "olcLimits: ")
	s.Limit(line)
	if got, err := c.Read(t.Context(), Server{s.URL, s.CA}, reader, slapdtest.Base, ""); err != nil || len(got.Entries) != 602 {
		t.Errorf("%d entries, %v", len(got.Entries), err)
	}
}

func TestPartLaggingReplicaKnowsOnlyFormerDN(t *testing.T) {
	s := slapdtest.Start(t, slapdtest.ActiveDirectory("Sales", 2))
	c := &Client{Dial: new(net.Dialer).DialContext}
	dn := func(name string) string { return "CN=" + name + ",OU=Sales," + slapdtest.Base }
	for _, x := range []struct {
		who      Account
		password int
		want     Answer
	}{
		{Account{DN: dn("Eva Velka"), Former: dn("First 0")}, 0, Right}, {Account{DN: dn("Eva Velka"), Former: dn("First 0")}, 1, Wrong},
		{Account{DN: dn("First 0"), Former: dn("Eva Mala")}, 0, Right}, {Account{DN: dn("Eva Velka")}, 0, Wrong},
	} {
		if got, err := c.CheckPassword(t.Context(), Server{s.URL, s.CA}, x.who, slapdtest.Password(x.password)); got != x.want || err != nil {
			t.Errorf("%+v with password %d: %v, %v", x.who, x.password, got, err)
		}
	}
}

func TestPartFaultCodes(t *testing.T) {
	s := slapdtest.Start(t, slapdtest.RFC2307("Plzen", 1))
	c := &Client{Dial: new(net.Dialer).DialContext}
	for _, x := range []struct {
		name, url, base string
		ca              []byte
		reader          Reader
		want            string
	}{
		{"wrong base", s.URL, "dc=other,dc=test", s.CA, reader, Base},
		{"no base", s.URL, "company.test", s.CA, reader, Base},
		{"wrong password", s.URL, slapdtest.Base, s.CA, Reader{slapdtest.Reader, "let me in"}, Password},
		{"certificate not trusted", s.URL, slapdtest.Base, nil, reader, Certificate},
		{"certificate of another name", strings.Replace(s.URL, "localhost", "127.0.0.1", 1), slapdtest.Base, s.CA, reader, Certificate},
		{"no server", "ldaps://localhost:1", slapdtest.Base, s.CA, reader, Unreachable},
		{"no right to read", s.URL, slapdtest.Base, s.CA, Reader{}, Base},
	} {
		_, err := c.Read(t.Context(), Server{x.url, x.ca}, x.reader, x.base, "")
		var f *Fault
		if !errors.As(err, &f) || f.Code != x.want {
			t.Errorf("%s: %v", x.name, err)
			continue
		}
		t.Logf("%s: %s %s", x.name, f.Text, f.Next)
	}
}
