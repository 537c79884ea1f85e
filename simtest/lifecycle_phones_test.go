package simtest

import (
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/simtest/phonetest"
)

func (l *lifecycle) configureActiveSync() {
	l.must(api.ChangeSettings.Do(Ctx(), l.admin(), apitypes.SettingsChange{ActiveSync: new(true)}))
	l.w.Until("all offices allow ActiveSync", time.Minute, l.w.Equal)
	l.must(l.evaPhone("lost").Provision())
	l.must(l.evaPhone("kept").SyncFolders())
	l.must(api.ChangePhone.Do(Ctx(), l.admin(), apitypes.PhoneChange{Address: l.address(l.eva), Phone: "lost", Action: apitypes.WipePhone}))
}

func (l *lifecycle) evaPhone(id string) *phonetest.Phone {
	return l.w.Office(l.eva.home).newPhone(l.address(l.eva), id, "16.1")
}

func (l *lifecycle) checkActiveSync() {
	if !l.eva.canSignIn() {
		return
	}
	list, err := api.Phones.Call(Ctx(), l.w.Office(l.eva.home).API(), l.address(l.eva))
	l.must(err)
	var states []string
	for _, p := range list.Phones {
		states = append(states, p.ID+" "+p.Name+" "+string(p.State))
	}
	l.compare("Eva's phones", states, []string{"kept Model active", "lost Model phone wipe-requested"})
}
