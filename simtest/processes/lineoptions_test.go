package processes

import (
	"strings"
	"testing"

	"posthouse/appliance/data/backup/s3/s3test"
	"posthouse/appliance/webapp/browsertest"
)

func TestPartConsoleMetersALineAndCompressesBackups(t *testing.T) {
	t.Parallel()
	endpoint, _ := s3test.Start(t)
	m := Up(t, "hq", "plzen")
	m.typed("hq", "", "office", "set", "plzen", "--candidate=false")
	m.turnOnBucket(endpoint)
	b := browsertest.Start(t)
	origin := m.openConsole(b)

	b.Open(origin + "/system/office?name=plzen")
	b.Click("#part summary")
	b.Click("[name=metered]")
	b.Click(`[action="/act/office-set"] button.main`)
	b.WaitText("#part dl", "up to two minutes to be noticed")
	savePicture(b, "metered")

	b.Open(origin + "/backups")
	b.Click("#bucket summary")
	b.Fill("[name=access_key]", s3test.AccessKey)
	b.Fill("[name=secret_key]", s3test.SecretKey)
	b.Click("[name=compress][type=checkbox]")
	savePicture(b, "compress")
	b.Click("#bucket button.main")
	b.WaitText("main", "The backups are compressed.")

	if out := m.typed("hq", "", "backup", "status"); !strings.Contains(out, "are compressed") {
		t.Error(out)
	}
}
