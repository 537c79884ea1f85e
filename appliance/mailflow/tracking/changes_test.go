package tracking

import "testing"

func TestDescribeChange(t *testing.T) {
	for _, c := range []struct {
		text, want string
	}{
		{"promoted: lineage 3 began after command 138", "plzen was promoted manually"},
		{"founded the mesh with company.test at node hq", "set up company.test at hq"},
		{"admitted node praha by a token", "admitted praha by a token"},
		{"let go of node praha, 0 users re-homed; it knew the password hashes of all users", "praha has left"},
		{"revoked node praha, 2 users re-homed; it knew the password hashes of all users",
			"revoked praha: if its machine was stolen, all users need new passwords"},
		{"revoked node cheb, 0 users re-homed; it knew the password hashes of its own users",
			"revoked cheb: if its machine was stolen, the users hosted there need new passwords"},
		{"revoked node praha, which had left", "revoked praha, which had left"},
		{"replaced node praha by brno, 1 user re-homed", "reassigned the users of praha to brno"},
		{"changed node hq", "changed office hq"},
		{"created user anna@company.test at hq", "created user anna@company.test at hq"},
		{"changed office name plzen in the settings", "changed the name of plzen"},
	} {
		if got := DescribeChange(c.text, "plzen"); got != c.want {
			t.Errorf("%s: %q, not %q", c.text, got, c.want)
		}
	}
}
