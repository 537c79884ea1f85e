package config

import (
	"strings"
	"testing"
)

const good = `name = "plzen"
host = "plzen.company.com"
data = "/var/lib/posthouse"

[listen]
smtp = "127.0.0.1:2525"
https = "off"
`

func TestAGoodFileGetsItsDefaults(t *testing.T) {
	c, problems := Parse(good)
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	if c.Listen.SMTP != "127.0.0.1:2525" || c.Listen.Mesh != ":44337" || c.SMTPOutPort != 25 || c.Listen.HTTPS != Off {
		t.Errorf("got %+v", c)
	}
}

func TestTheDotAfterAHostNameIsTakenOff(t *testing.T) {
	c, problems := Parse(`host = "hq.company.com."`)
	if len(problems) > 0 || c.Host != "hq.company.com" || c.Name != "hq" {
		t.Errorf("%q, %q, %v", c.Host, c.Name, problems)
	}
}

func TestAWrongFileNamesKeyLineAndSuggestion(t *testing.T) {
	for _, tc := range []struct{ name, add, want string }{
		{"an unknown key", "[tls]\ncertifcate = \"x\"", `x:9: tls.certifcate: unknown key; did you mean "tls.certificate"?`},
		{"a key of another table", "[tls]\nimaps = \":1\"", `x:9: tls.imaps: unknown key; did you mean "listen.imaps"?`},
		{"a wrong type", "[tls]\nkey = 5", `x:9: tls.key`},
		{"a port beyond the last", "imap = \":70000\"", `x:8: listen.imap: ":70000": expected ":port"`},
		{"a number where text is wanted", "[tls]\nkey = 5", `x:9: tls.key: expected text in quotes`},
		{"half a certificate", "[tls]\nkey = \"x\"", `set both certificate and key, or neither`},
		{"no TOML at all", "what is this", `x:8`},
		{"the mesh port off", "mesh = \"off\"", `x:8: listen.mesh: the mesh port cannot be off`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			_, list := Parse(good + tc.add)
			if got := (&Problems{File: "x", List: list}).Error(); !strings.Contains(got, tc.want) {
				t.Errorf("got %q, want it to contain %q", got, tc.want)
			}
		})
	}
}

func TestUnknownKeysListTheValidOnes(t *testing.T) {
	var dest struct {
		Seed   int `toml:"seed"`
		Office []struct {
			Name  string `toml:"name"`
			Rooms int    `toml:"rooms"`
		} `toml:"office"`
	}
	for text, want := range map[string]string{
		"users = 4":               `x:1: users: unknown key; the valid keys are seed, office`,
		"sede = 4":                `x:1: sede: unknown key; did you mean "seed"? The valid keys are seed, office`,
		"rooms = 4":               `x:1: rooms: unknown key; did you mean "office.rooms"? The valid keys are seed, office`,
		"[[office]]\nroles = 4":   `x:2: office.roles: unknown key; the valid keys are name, rooms`,
		"[[Office]]\nroom = 4":    `x:2: Office.room: unknown key; did you mean "Office.rooms"? The valid keys are name, rooms`,
		"[[offices]]\nname = 'a'": `x:1: offices: unknown key; did you mean "office"? The valid keys are seed, office`,
		"site.name = 'a'":         `x:1: site.name: unknown key; the valid keys are seed, office`,
		"[[office]]\nseed = 4": `x:2: office.seed: unknown key; it belongs at the top of the file, before the first table. ` +
			`The valid keys are name, rooms`,
	} {
		list, _ := Decode(text, &dest)
		if got := (&Problems{File: "x", List: list}).Error(); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestTypesAreToldInPlainWords(t *testing.T) {
	for _, tc := range []struct{ text, want string }{
		{`name = 5`, `x:1: name: expected text in quotes, such as "plzen"`},
		{`smtp_out_port = "25"`, `x:1: smtp_out_port: expected a number without quotes`},
		{`trusted = "10.0.0.0/8"`, `x:1: trusted: expected a list, such as ["10.0.0.0/8"]`},
		{`take_back = "soon"`, `x:1: take_back: "soon": expected a duration, such as "60s" or "5m"`},
		{`trusted_proxies = ["10.9.0.2", "fd00::/64", "lb"]`,
			`x:1: trusted_proxies: "lb": expected an address or a network, such as "10.9.0.2"`},
		{`trusted_proxies = ["::/0"]`,
			`x:1: trusted_proxies: "::/0": this would let every client choose its own address; list only the proxies`},
		{`take_back = 60`, `x:1: take_back: "60": expected a duration, such as "60s" or "5m"`},
		{"data = \"/var\nname = \"x\"", `x:1: data: the closing quote is missing`},
		{`listen = "x"`, `x:1: listen: expected a table: a name in brackets, such as [listen], followed by its keys`},
	} {
		_, list := Parse(tc.text)
		if got := (&Problems{File: "x", List: list}).Error(); got != tc.want {
			t.Errorf("%s: got %q, want %q", tc.text, got, tc.want)
		}
	}
}

func TestAllProblemsAreReportedAtOnce(t *testing.T) {
	_, list := Parse("name = \"Ä\"\nhost = \"a b\"\nlog_level = \"loud\"\nnmae = 1\n")
	if len(list) != 4 {
		t.Errorf("got %d problems: %v", len(list), list)
	}
}

func TestOptionalListenersFollowIMAPS(t *testing.T) {
	for listen, want := range map[string]string{
		``:                         ":995 :636",
		`imaps = "off"`:            ":995 :636",
		`imaps = "192.0.2.1:993"`:  "192.0.2.1:995 192.0.2.1:636",
		`imaps = "[::1]:10993"`:    "[::1]:10995 [::1]:10636",
		`imaps = "127.0.0.2:4000"`: "127.0.0.2:995 127.0.0.2:636",
		`pop3s = "off"`:            "off :636",
	} {
		c, problems := Parse("host = \"a.company.test\"\n[listen]\n" + listen)
		if got := c.Listen.POP3S + " " + c.Listen.LDAPS; got != want || len(problems) > 0 {
			t.Errorf("%s: got %s, want %s; problems: %v", listen, got, want, problems)
		}
	}
}
