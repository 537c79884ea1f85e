package archive

import (
	"testing"

	"posthouse/mailstore/log"
)

func TestWholeAddressFindsOnlyItsMail(t *testing.T) {
	dir := t.TempDir()
	bodies := []string{"ask superuser1@company.test", "hello", "ask user1@company.test.", "ask user1@company.test.example"}
	appendMessages(t, dir, 0, len(bodies), func(i int) string { return bodies[i] }) // from user0@ to user3@
	must(t, NewIndexer(log.Disk{}).Update(t.Context(), dir))

	for text, want := range map[string]int{"User1@company.test": 2, "user1@company.test ask": 1, "ser2@company.test": 0, "@company.test": 4} {
		found, err := Search(t.Context(), log.Disk{}, dir, Query{Text: text, Limit: 10})
		if err != nil || len(found) != want {
			t.Errorf("%q finds %d messages, want %d: %v", text, len(found), want, err)
		}
	}
}
