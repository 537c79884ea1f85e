package i18n

import (
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/rules/sieve"
)

// The user reads these reasons in the notice about her rules.
func TestSieveReasonsAreTranslated(t *testing.T) {
	reasons := []string{
		sieve.ReasonDisabled, sieve.ReasonCondition, sieve.ReasonAction, sieve.ReasonSize, sieve.ReasonCopies,
		sieve.ReasonOverlap, sieve.ReasonOrder, sieve.ReasonDependent, sieve.ReasonReply, sieve.ReasonReplyOnly, sieve.ReasonReplyDetails,
	}
	for _, script := range []string{"\xff", "keep", "if true { keep;"} {
		_, err := sieve.Convert([]byte(script), sieve.Options{Folder: strings.Clone})
		if err == nil {
			t.Fatalf("%q was parsed", script)
		}
		reasons = append(reasons, apitypes.FormatSentence(err.Error()))
	}

	for _, l := range All[1:] {
		for _, reason := range reasons {
			if left := untranslated(l, reason); left != "" {
				t.Errorf("%s: %q has no translation, in %q", l.Name, left, reason)
			}
		}
	}
}

// These lines are assembled, so TestOperationMessagesAreTranslated does not see them.
func TestMigrationLinesAreTranslated(t *testing.T) {
	lines := []string{
		"new group: Sales, 3 members, open to external senders",
		"group Sales: 1 members added, 0 removed, closed to external senders",
		"waiting: anna@x, INBOX, read, editing needs the rights ti in INBOX",
		"left: anna@x, INBOX, the share would include INBOX/A, for which no ACL clearly allows it",
		"the password hash (SHA1) is not supported",
	}
	for _, text := range []string{
		"Alias of anna@x",
		"Forwarded to anna@x, keeping a copy",
		"The recipient anna@x does not exist. Create it, and import again.",
		"/dev/null is not an address. Posthouse does not deliver to commands or files.",
		"Contact. To recreate it: posthouse alias add info@x anna@y",
	} {
		lines = append(lines, apitypes.OldAddress{Address: "info@x", Source: "virtual:12", Text: text}.String())
	}

	for _, l := range All[1:] {
		for _, line := range lines {
			isEnglish := l.Translate(line) == line
			left := strings.TrimPrefix(untranslated(l, line), "info@x (virtual:12)")
			if isEnglish || left != "" {
				t.Errorf("%s: %q stays English in %q", l.Name, left, l.Translate(line))
			}
		}
	}
}
