package processes

import (
	"bytes"
	"encoding/json"
	"os/exec"
	"strings"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/simtest/need"
)

// arcVerifier prints dkimpy's verdicts on the ARC chain and the DKIM signatures of the message at its standard input.
const arcVerifier = `
import dkim, json, sys
records, message = json.loads(sys.argv[1]), sys.stdin.buffer.read()
lookup = lambda name, timeout=5: records.get(name.decode().rstrip("."), "").encode()
status, sets, _ = dkim.arc_verify(message, dnsfunc=lookup)
count = sum(1 for name, _ in dkim.DKIM(message).headers if name.lower() == b"dkim-signature")
valid = sum(1 for i in range(count) if dkim.DKIM(message).verify(idx=i, dnsfunc=lookup))
print(f"arc={status.decode()} sets={len(sets)} dkim={valid}/{count}", end="")
`

// waitUntilKeysSign waits until the company's DKIM keys sign, and returns its DNS records.
func (m *Mesh) waitUntilKeysSign() []apitypes.DNSRecord {
	records, err := api.DomainDNS.Call(m.tb.Context(), m.API("hq"), apitypes.DNSRequest{Check: true})
	if err != nil {
		m.tb.Fatal(err)
	}
	m.WaitFor("the keys sign", slack, func() bool {
		keys, err := api.DKIMKeys.Call(m.tb.Context(), m.API("hq"))
		return err == nil && len(keys) == 1 && keys[0].State == "signing"
	})
	return records
}

// dkimpyVerifier waits until the company's keys sign. It returns a function that has dkimpy check a message, with a result
// such as "arc=pass sets=1 dkim=2/2".
func (m *Mesh) dkimpyVerifier(t *testing.T) func(message []byte) string {
	const python = "/usr/bin/python3"
	need.PythonModules(t, "dkim", "nacl")
	records := m.waitUntilKeysSign()
	values := map[string]string{}
	for _, r := range records {
		values[r.Name] = strings.NewReplacer(`" "`, "", `"`, "").Replace(r.Value)
	}
	published, err := json.Marshal(values)
	if err != nil {
		t.Fatal(err)
	}
	return func(message []byte) string {
		t.Helper()
		cmd := exec.Command(python, "-c", arcVerifier, string(published))
		cmd.Stdin = bytes.NewReader(message)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return string(out)
	}
}

func TestPartForwardedMailIsSealed(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq")
	verify := m.dkimpyVerifier(t)
	alias := apitypes.Alias{Address: "partner@company.test", Target: "partner@example.net"}
	if _, err := api.CreateAlias.Call(t.Context(), m.API("hq"), alias); err != nil {
		t.Fatal(err)
	}
	s, err := m.FromOutside("joe@example.net", "hq")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	first, second := NewID(), NewID()
	if err := s.Send(first, alias.Address); err != nil {
		t.Fatal(err)
	}
	text, _ := m.taken(first)
	if got := verify(text); got != "arc=pass sets=1 dkim=0/0" {
		t.Fatalf("%s\n%s", got, text)
	}

	// The office validates the first seal through DNS. A field above the signed one does not affect it.
	if err := s.SendText(second, "Received: by mx.example.net\r\nSubject: "+second+"\r\n"+string(text), alias.Address); err != nil {
		t.Fatal(err)
	}
	text, _ = m.taken(second)
	if got := verify(text); got != "arc=pass sets=2 dkim=0/0" {
		t.Errorf("%s\n%s", got, text)
	}
}
