package i18n

import (
	"testing"

	"posthouse/appliance/core/apitypes"
)

// These sentences are assembled, so TestOperationMessagesAreTranslated does not see them.
func TestRetentionSentencesAreTranslated(t *testing.T) {
	texts := []string{
		apitypes.RetentionRule{}.Describe(),
		"Changed the retention rule for anna@company.com. " + apitypes.RetentionRule{TrashDays: 1, JunkDays: 30, IsPaused: true}.Describe(),
		"Changed the company's retention rule. " + apitypes.RetentionRule{TrashDays: 3, JunkDays: 1}.Describe(),
		"At the office hq, this affects 3 messages (1.5 GB) in 1 mailbox. Deletion starts on 5 January 2027. " +
			"The next nightly cleanup will delete 1 message.",
		"No response from hq, plzen. Messages stored there are not included in the count, but the rule applies to them too.",
		"This rule applies to every mailbox in company.com that has no rule of its own.",
	}
	for _, p := range []apitypes.RetentionProblem{apitypes.RetentionNoMaster, apitypes.RetentionDiskFull, apitypes.RetentionClockJump,
		apitypes.RetentionMoving, apitypes.RetentionFailed} {
		texts = append(texts, p.Describe())
	}
	for _, l := range All[1:] {
		for _, text := range texts {
			if left := untranslated(l, text); left != "" {
				t.Errorf("%s: %q has no translation, in %q", l.Name, left, text)
			}
		}
	}
}
