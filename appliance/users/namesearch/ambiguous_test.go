package namesearch

import "testing"

func TestFindDoesNotChooseBetweenTwoUsersOfOneName(t *testing.T) {
	users := [][2]string{{"Jan Novák", "jan@company.test"}, {"Jan Novák", "novak@company.test"}}
	fields := func(u [2]string) (string, string) { return u[0], u[1] }
	if found, n := Find(users, fields, "Jan Novák"); n != 2 {
		t.Errorf("the name finds %v among %d matches, want 2 matches", found, n)
	}
	if found, n := Find(users, fields, "novak@company.test"); n != 1 || found != users[1] {
		t.Errorf("the address finds %v among %d matches, want only %v", found, n, users[1])
	}
}
