package doctor

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"posthouse/appliance/core/cryptdir"
)

// encryption reports whether the data directory is encrypted by Posthouse or with dm-crypt. It reports nothing if it cannot
// tell, as on Btrfs, ZFS or NFS.
func (d *doctor) encryption() []Finding {
	if d.Config.IsEncrypted() {
		file, _ := cryptdir.New(&d.Env, d.Config).Read()
		if file.StoredHalf == nil { // with the whole key on the disk, only dm-crypt protects the mail
			return []Finding{passed("encryption").WithText("%s is encrypted, and this disk alone cannot open it.", d.Config.DataDir)}
		}
	}

	var s unix.Stat_t
	if unix.Stat(d.Config.DataDir, &s) != nil {
		return nil
	}
	switch encryptionOf(d.Root, fmt.Sprintf("sys/dev/block/%d:%d", unix.Major(s.Dev), unix.Minor(s.Dev)), maxDeviceDepth) {
	case encrypted:
		return []Finding{passed("encryption").WithText("%s is encrypted with dm-crypt.", d.Config.DataDir)}
	case unencrypted:
		return []Finding{{Check: "encryption", OK: true, IsNotice: true,
			Text: fmt.Sprintf("%s is on a disk without LUKS. Unless it is encrypted in another way, a thief can read the mail.",
				d.Config.DataDir),
			NextStep: "See “Encrypt the disk” in the manual."}}
	}
	return nil
}

// deviceEncryption is ordered so that a device on several others has the lowest of their values.
type deviceEncryption int

const (
	unencrypted deviceEncryption = iota
	unknownEncryption
	encrypted
)

// maxDeviceDepth is the number of stacked block devices that are followed.
const maxDeviceDepth = 16

// encryptionOf follows a block device's link in sysfs through partitions, LVM and RAID.
func encryptionOf(root fs.FS, link string, depth int) deviceEncryption {
	target, err := fs.ReadLink(root, link)
	if err != nil || depth == 0 {
		return unknownEncryption
	}
	dir := path.Join(path.Dir(link), target)
	has := func(name string) bool { _, err := fs.Stat(root, path.Join(dir, name)); return err == nil }
	if has("partition") {
		dir = path.Dir(dir)
	}
	uuid, _ := fs.ReadFile(root, dir+"/dm/uuid")
	if kind, ok := strings.CutPrefix(string(uuid), "CRYPT-"); ok && !strings.HasPrefix(kind, "INTEGRITY") &&
		!strings.HasPrefix(kind, "VERITY") && !strings.HasPrefix(kind, "SUBDEV") { // cryptsetup also creates devices that only authenticate
		return encrypted
	}
	var below []deviceEncryption
	slaves, _ := fs.ReadDir(root, dir+"/slaves")
	for _, s := range slaves {
		below = append(below, encryptionOf(root, path.Join(dir, "slaves", s.Name()), depth-1))
	}
	if len(below) > 0 {
		return slices.Min(below)
	}
	if has("device") { // loop and network devices have none, and their storage may be encrypted
		return unencrypted
	}
	return unknownEncryption
}
