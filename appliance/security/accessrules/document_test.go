package accessrules

import (
	"encoding/base64"
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// pinnedDocument is a stored value that every later version must read.
const pinnedDocument = "[owEBAoGmAQcCZU5pZ2h0A/UE9QWpARQCgYJECgAAAEQK////A4FjdnBuBIFQAQAAAAAAAAAAAAAAAAAAAAWBZnRlbXAtKgaBUAIAAAAAAAAAAAAA" +
	"AAAAAAAHgQMIgQQJBAahCoGDGB8ZBSgZAWgDoWN2cG6BglAgAQ24AAAAAAAAAAAAAAAAUCABDbj///////////////8]"

func TestStoredFormatIsPinned(t *testing.T) {
	ranges := []addrRange{prefixRange(netip.MustParsePrefix("10.0.0.0/8")), prefixRange(netip.MustParsePrefix("2001:db8::/32"))}
	want := rule{storedRule: storedRule{ID: 7, Name: "Night", Allow: true, Disabled: true},
		when: conditions{Protocols: flagOf(protocolNames, "dav") | flagOf(protocolNames, "admin"), Ranges: ranges[:1],
			Networks: list("vpn"), Accounts: []mesh.ID{{1}}, Patterns: list("temp-*"), Groups: []mesh.ID{{2}}, Offices: []mesh.NodeID{3},
			ConnectedTo: []mesh.NodeID{4}, Credentials: flagOf(apitypes.AccessCredentials, "two-factor")},
		except: conditions{Times: []window{{Days: 0b11111, Start: 22 * 60, End: 6 * 60}}}}
	values, err := (&document{rules: []rule{want}, networks: map[string][]addrRange{"vpn": ranges[1:]}}).encode()
	if err != nil || values["access.rules.0"] != pinnedDocument {
		t.Fatalf("got %q, %v", values["access.rules.0"], err)
	}
	d := decodeDocument(pinnedDocument)
	d.rules[0].When, d.rules[0].Except = nil, nil
	if !reflect.DeepEqual(d.rules, []rule{want}) || !reflect.DeepEqual(d.networks["vpn"], ranges[1:]) {
		t.Errorf("got %+v", d)
	}
}

func TestLimitsAreNamed(t *testing.T) {
	c := newCompany(t)
	typical := newRule{Action: "deny", When: when{Protocols: list("imap"), Users: list("eva", "temp-*"), Groups: list("contractors")},
		Except: when{Networks: list("offices", "203.0.113.0/24", "2001:db8::/32"), Times: list("mon-fri 8-18")}}
	c.add(typical)
	d := c.current().clone()
	for i := 2; i < maxRules; i++ {
		r := d.rules[0]
		r.ID, r.Name = uint32(i), fmt.Sprintf("Contractors of the project %d", i)
		d.rules = append(d.rules, r)
	}
	values, err := d.encode()
	c.must(err)
	c.apply(&domain.SetSettings{Values: values})
	if r := c.add(typical); r.Position != maxRules || r.Unreadable {
		t.Errorf("the last rule is %+v", r)
	}
	c.expectError("at most 250 access rules", errorOf(c.addRule(t.Context(), typical)))
	var addresses []string
	for i := range 400 {
		addresses = append(addresses, fmt.Sprintf("2001:db8::%x", i))
	}
	c.expectError("limit of 64 KB", errorOf(c.setNetwork(t.Context(), apitypes.NetworkDefinition{Name: "big", Addresses: addresses})))

	c = newCompany(t)
	for i := range maxNetworks {
		c.define(fmt.Sprint("n", i), "10.0.0.1")
	}
	c.expectError("at most 100 named", errorOf(c.setNetwork(t.Context(), apitypes.NetworkDefinition{Name: "x", Addresses: list("::1")})))
}

func (c *company) store(v any) {
	data, err := cbor.Marshal(v)
	c.must(err)
	c.apply(&domain.SetSettings{Values: map[string]string{documentKey.Name + "0": "[" + base64.RawStdEncoding.EncodeToString(data) + "]"}})
}

type fields = map[int]any

func TestUnreadableRuleFailsSafely(t *testing.T) {
	for name, unknown := range map[string]fields{"field": {99: "new"}, "credential": {9: 64}, "network": {3: list("gone")},
		"period": {10: [][]int{{0, 0, 0}}}} {
		t.Run(name, func(t *testing.T) {
			c := newCompany(t)
			c.store(fields{1: 1, 2: []fields{
				{1: 1, 3: true, 5: unknown, 6: fields{}},
				{1: 2, 5: fields{1: 1, 5: list("petr*")}, 6: unknown},
			}})
			before := c.current().rules[1].Except
			c.expect(false, "")
			c.expect(true, "protocol=web", "admin=jana")
			if got := c.alerts(); !strings.HasPrefix(got, "access.unreadable") || !strings.HasSuffix(got, ": 1, 2.") {
				t.Errorf("the alerts are %q", got)
			}
			c.expectError("cannot read the rule's", errorOf(c.changeRule(t.Context(), apitypes.AccessRuleChange{Rule: "2", When: &when{}})))
			c.must(errorOf(c.removeRule(t.Context(), "1")))
			if after := c.current().rules[0].Except; string(after) != string(before) {
				t.Errorf("an edit changed the unreadable exceptions from %x to %x", before, after)
			}
			c.must(errorOf(c.changeRule(t.Context(), apitypes.AccessRuleChange{Rule: "1", Disabled: new(true)})))
			c.expect(true, "")
			if c.alerts() != "" {
				t.Errorf("the alerts are %q", c.alerts())
			}
		})
	}
}

func TestUnreadableDocumentLeavesOnlyTheAdminConsoleOpen(t *testing.T) {
	for _, stored := range []any{"damaged", fields{1: 2}, fields{1: 1, 9: "new"}, fields{1: 1, 2: []fields{{1: 1, 9: "new"}}}} {
		c := newCompany(t)
		c.store(stored)
		c.expect(false, "", "protocol=web")
		c.expect(true, "admin=jana")
		if c.IsOfficeNetwork(c.attempt("from=10.0.0.1")) || !strings.HasPrefix(c.alerts(), "access.unreadable") {
			t.Errorf("%v: the offices are trusted, or the alerts are %q", stored, c.alerts())
		}
		c.expectError("cannot read the access rules", errorOf(c.addRule(t.Context(), newRule{Action: "allow"})))
		c.must(errorOf(c.removeRule(t.Context(), "1")))
		c.expect(true, "")
		if storedText(c.state) != "" {
			t.Error("the settings still hold rules")
		}
	}
}
