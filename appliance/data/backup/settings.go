package backup

import (
	"cmp"

	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

var (
	// settingTo holds the ID of the node that stores the backups, or a folder at each office.
	settingTo = setting.Key[string]{Name: "backup.place", Codec: setting.Text,
		Label: setting.Label{Name: "backup destination", Sentences: map[string]string{"none": "Turned off backups"}}}
	// settingToOld is the former name of backup.place, and counts if that is absent. It is removed with each write of backup.place.
	settingToOld = setting.Key[string]{Name: "backup.to", Codec: setting.Text,
		Label: setting.Label{Name: "backup destination", IsSecondary: true}}
	// settingFolder holds the last backup folder, whose backups can still be restored.
	settingFolder = setting.Key[string]{Name: "backup.folder", Codec: setting.Text,
		Label: setting.Label{Name: "backup destination", IsSecondary: true}}
	// settingKey holds the public key for backups.
	settingKey = setting.Key[string]{Name: "backup.key", Codec: setting.Text, Label: setting.Label{Name: "backup key"}}
	// settingKeep holds the retention of restore points, such as 7,4,12.
	settingKeep = setting.Key[string]{Name: "backup.keep", Codec: setting.Text,
		Label: setting.Label{Name: "restore points", Sentences: map[string]string{
			"off": "Backups no longer keep restore points", "*": "Backups now keep daily, weekly and monthly restore points: %s"}}}
)

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(settingTo, settingToOld, settingFolder, settingKey, settingKeep, bucketSetting, credentialsSecret,
	budgetSetting, compressionSetting, lockSetting, keyConfirmation, settingRestored, setupKey)

// placeOf returns where backups are stored, or "" if they are off.
func placeOf(state setting.State) string {
	return cmp.Or(settingTo.Get(state), settingToOld.Get(state))
}

// putPlace adds the result of placeOf to changes. If the former setting stayed, it would revive backups that were turned off.
func putPlace(changes map[string]string, place string) {
	settingTo.MustPut(changes, place)
	settingToOld.Remove(changes)
}

// Receiver reports whether backups are on, and returns the office that receives them, or 0 if each office uses a folder.
func Receiver(state *domain.Machine) (office mesh.NodeID, isOn bool) {
	place := placeOf(state)
	if id, err := mesh.ParseNodeID(place); err == nil {
		return id, true
	}
	return 0, place != ""
}
