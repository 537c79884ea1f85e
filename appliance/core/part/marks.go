package part

import (
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
)

// stepMarks marks a step of the checklist as skipped or done. The suffix is the name of the step.
var stepMarks = setting.Key[string]{Name: "firststeps.aside.", Codec: setting.Text, Owner: "skipped setup step",
	Label: setting.Label{Name: "setup checklist", IsSecondary: true}}

// StepMark returns the setting that is not empty while a step of the checklist is skipped. For apitypes.StepBackupKey, it holds
// the public half of the key that an administrator has confirmed.
func StepMark(step string) setting.Key[string] { return stepMarks.For(step) }

// Declined is the value of a DeclineMark that is set.
const Declined = "yes"

// DeclineMark returns the setting that is not empty while one of apitypes.ProtectionNames is declined, which is the same as
// skipping its step of the checklist.
func DeclineMark(protection string) setting.Key[string] {
	if protection == apitypes.ProtectBackups {
		return StepMark(apitypes.StepBackup)
	}
	return StepMark(protection)
}
