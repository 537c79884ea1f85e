package backup

import (
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/placement"
	"posthouse/mesh/domain"
)

// Destination describes where the company's backups go. It is zero while backups are off.
type Destination struct {
	// Folder is the folder at each office, if the backups go to one.
	Folder string
	// IsRemote reports that each office's backup goes to another machine. It is false for a folder; see IsNetworkFolder.
	IsRemote bool
	// IsLost reports that the backups should go to another office, but none is left.
	IsLost bool
}

// DestinationOf returns where the company's backups go.
func DestinationOf(state *domain.Machine) Destination {
	place := placeOf(state)
	switch {
	case place == "":
		return Destination{}
	case filepath.IsAbs(place):
		return Destination{Folder: place}
	case BucketURL(state) != "":
		return Destination{IsRemote: true}
	}
	isAlone := len(placement.Offices(state)) < 2
	return Destination{IsRemote: !isAlone, IsLost: isAlone}
}

// IsNetworkFolder reports whether a folder is on an NFS, SMB or Ceph file system. It blocks while such a server is down.
func IsNetworkFolder(folder string) bool {
	var s unix.Statfs_t
	remote := []uint32{unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC}
	return unix.Statfs(folder, &s) == nil && slices.Contains(remote, uint32(s.Type))
}

// inherit has a master candidate store the backups that the machine it replaces stored.
func inherit(s *part.Succession) error {
	if s.New.Candidate() && placeOf(s.State) == s.Old.ID.String() {
		putPlace(s.Changes, s.New.ID.String())
	}
	return nil
}
