package appliance

import (
	"posthouse/appliance/data/backup"
	"posthouse/mailstore/journal"
)

func newBackups(n *Node) *backup.Backups {
	return backup.New(backup.Deps{
		Company: n.company(), Offices: offices{n}, CheckReady: n.life.CheckReady, Journal: func() *journal.Journal { return n.journal },
		EncodeOffice: machine{n}.EncodeOffice, OnChange: n.life.Changes.Send, Disk: n.env.Disk, DataDir: n.cfg.DataDir, Alerts: n.alerts,
		Now: n.company().Now,
		Log: n.logger("backup")})
}

func newStorage(n *Node) storage { return storage{n: n} }
