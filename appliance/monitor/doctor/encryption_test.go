package doctor

import (
	"fmt"
	"io/fs"
	"testing"
	"testing/fstest"

	"golang.org/x/sys/unix"

	"posthouse/appliance/core/config"
)

func TestEncryptionIsFoundBelowLVMAndRAID(t *testing.T) {
	const block = "sys/devices/block/"
	link := func(to string) *fstest.MapFile { return &fstest.MapFile{Mode: fs.ModeSymlink, Data: []byte(to)} }
	root := fstest.MapFS{block + "sda/device": {}, block + "sda/sda1/partition": {}, block + "md0/md0p1/partition": {},
		block + "loop0/loop": {}}
	for name, uuid := range map[string]string{"luks": "CRYPT-LUKS2-1", "luks2": "CRYPT-LUKS1-2", "lvm": "LVM-1", "sums": "CRYPT-INTEGRITY-1"} {
		root[block+name+"/dm/uuid"] = &fstest.MapFile{Data: []byte(uuid)}
	}
	for name, slaves := range map[string][]string{"luks": {"sda/sda1"}, "lvm": {"luks"}, "md0": {"luks", "luks2"}, "md1": {"luks", "sda"},
		"sums": {"sda/sda1"}} {
		for i, slave := range slaves {
			root[fmt.Sprint(block, name, "/slaves/", i)] = link("../../" + slave)
		}
	}
	d := doctor{Deps: Deps{Config: &config.Config{DataDir: t.TempDir()}, Root: root}}
	var s unix.Stat_t
	if err := unix.Stat(d.Config.DataDir, &s); err != nil {
		t.Fatal(err)
	}
	for device, want := range map[string]string{"sda/sda1": "note", "luks": "ok", "lvm": "ok", "md0/md0p1": "ok", "md1": "note",
		"sums": "note", "loop0": "", "absent": ""} {
		root[fmt.Sprintf("sys/dev/block/%d:%d", unix.Major(s.Dev), unix.Minor(s.Dev))] = link("../../devices/block/" + device)
		got := ""
		for _, f := range d.encryption() {
			if got = map[bool]string{true: "note", false: "ok"}[f.IsNotice]; !f.OK {
				t.Errorf("%s changes the exit code", device)
			}
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", device, got, want)
		}
	}
}
