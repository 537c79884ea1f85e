package updates

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"time"

	"posthouse/appliance/cluster/updates/updatefile"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/transport/link"
)

const (
	// fileService sends the update file. The request is a fileRequest, and the response is the rest of the file. An office
	// without that file closes the stream.
	fileService = "update-file/1"
	dialTimeout = 30 * time.Second // the next office is asked instead
	// stallTimeout allows for a copy limit that other transfers share.
	stallTimeout = 5 * time.Minute
	// maxBadCopies keeps a damaged or stolen source from using up a line.
	maxBadCopies = 3
	pieceBytes   = 64 << 10
)

// fileRequest is sent in network byte order.
type fileRequest struct {
	SHA256 [2 * sha256.Size]byte // hexadecimal
	Offset uint64
}

// fileCopy is this office's copy of the company's update file.
type fileCopy struct {
	of           apitypes.UpdateFile
	bytes        int64     // how much has arrived
	lastProgress time.Time // monotonic
	badCopies    int       // complete copies with a wrong checksum
	storedAt     time.Time // when the update service was asked to examine it; zero while it is incomplete
	droppedAt    time.Time // when this office gave up the file that it had stored before; zero if there was none
}

// offeredFile returns the zero value if there is no update file. Another office wrote the value, so its limits are checked.
func (u *Manager) offeredFile() apitypes.UpdateFile {
	offered := fileKey.Get(u.h.Company.State())
	sum, err := hex.DecodeString(offered.SHA256)
	if err != nil || len(sum) != sha256.Size || offered.Bytes > updatefile.MaxBytes {
		return apitypes.UpdateFile{}
	}
	offered.At = offered.At.UTC() // for ==
	return offered
}

func (u *Manager) currentCopy() fileCopy {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.copy
}

func (u *Manager) changeCopy(change func(*fileCopy)) {
	u.mu.Lock()
	defer u.mu.Unlock()
	change(&u.copy)
}

// copyFile is the task that makes the stored file match the offered one. Nothing else changes that file or u.copy.
func (u *Manager) copyFile(ctx context.Context) (time.Duration, error) {
	offered := u.offeredFile()
	if offered != u.currentCopy().of {
		if err := u.beginCopy(offered); err != nil {
			return 0, err
		}
	}
	u.removeUnusedFiles()

	c := u.currentCopy()
	if !c.storedAt.IsZero() || !isOlder(u.d.Version, offered.Version) || c.badCopies >= maxBadCopies {
		return uploadExpiry, nil
	}
	if TrustedKey(u.h.Env.Files) == "" {
		u.changeCopy(func(c *fileCopy) { c.lastProgress = time.Now() })
		return idleInterval, nil
	}

	isComplete, err := u.fetch(ctx, offered, c.badCopies)
	if err != nil || !isComplete {
		return max(busyInterval, min(time.Since(u.currentCopy().lastProgress), recoveryLimit)), err
	}
	if !u.isCopyOf(offered, u.storePath(offered.SHA256)) {
		u.h.Log.Warn("a copy of the update file has a wrong checksum")
		u.removeFile(offered.SHA256)
		u.changeCopy(func(c *fileCopy) { c.badCopies++ })
		return busyInterval, nil
	}
	return uploadExpiry, u.store(offered, u.storePath(offered.SHA256))
}

// beginCopy starts over for another offered file, which this office may have already.
func (u *Manager) beginCopy(offered apitypes.UpdateFile) error {
	for _, path := range []string{u.storePath(uploadedName), u.storedPath()} {
		if u.isCopyOf(offered, path) {
			return u.store(offered, path)
		}
	}

	droppedAt := u.currentCopy().droppedAt
	if _, err := u.h.Env.Disk.Stat(u.storedPath()); err == nil {
		droppedAt = u.h.Now()
	}
	u.changeCopy(func(c *fileCopy) { *c = fileCopy{of: offered, lastProgress: time.Now(), droppedAt: droppedAt} })
	return nil
}

func (u *Manager) isCopyOf(offered apitypes.UpdateFile, path string) bool {
	file, err := u.h.Env.Disk.OpenFile(path)
	if err != nil {
		return false
	}
	defer file.Close()
	sum, err := updatefile.Sum(io.NewSectionReader(file, 0, offered.Bytes+1))
	return err == nil && sum == offered.SHA256
}

// store passes a complete copy to the update service and the other offices.
func (u *Manager) store(offered apitypes.UpdateFile, path string) error {
	if path != u.storedPath() {
		if err := u.renameFile(path, u.storedPath()); err != nil {
			return err
		}
	}
	u.changeCopy(func(c *fileCopy) { *c = fileCopy{of: offered, storedAt: u.h.Now()} })
	return u.request("look") // also once the file is installed, because it has hidden any failure of the repository
}

// removeUnusedFiles deletes withdrawn files and abandoned uploads.
func (u *Manager) removeUnusedFiles() {
	files, _ := u.h.Env.Disk.ReadDir(u.storeDir()) // it is created for the first file
	storedName := filepath.Base(u.storedPath())

	u.mu.Lock()
	used := []string{storedName}
	if u.copy.storedAt.IsZero() {
		used = []string{u.copy.of.SHA256}
	}
	if time.Since(u.lastUpload) < uploadExpiry {
		used = append(used, uploadingName, uploadedName)
	}
	u.mu.Unlock()

	for _, f := range files {
		if slices.Contains(used, f.Name) {
			continue
		}
		u.removeFile(f.Name)
		if f.Name == storedName {
			_ = u.request("look") // otherwise, the daily check notices that the version is gone
		}
	}
}

// fetch continues the partial copy, which is named after its checksum. Each attempt begins with another source.
func (u *Manager) fetch(ctx context.Context, offered apitypes.UpdateFile, attempt int) (isComplete bool, err error) {
	file, size, err := u.openOrCreate(offered.SHA256)
	if err != nil {
		return false, err
	}
	defer file.Close()
	u.changeCopy(func(c *fileCopy) { c.bytes = size })

	var sources []mesh.NodeID
	for _, x := range u.h.Company.State().Members() {
		if x.Candidate() && x.ID != u.h.Offices.Self() && u.h.Offices.IsReachable(x.ID) {
			sources = append(sources, x.ID)
		}
	}
	for i := 0; i < len(sources) && size < offered.Bytes; i++ {
		size, err = u.fetchFrom(ctx, sources[(i+attempt)%len(sources)], offered, file, size)
		if err != nil {
			return false, err
		}
	}
	return size >= offered.Bytes, file.Sync()
}

// fetchFrom appends what an office sends, and returns the new size. Only a local failure is an error.
func (u *Manager) fetchFrom(ctx context.Context, from mesh.NodeID, offered apitypes.UpdateFile, file log.File, size int64) (int64, error) {
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	stream, err := u.h.Offices.Dial(dialing, from, fileService, link.Copy)
	if err != nil {
		u.h.Log.Debug("could not request the update file", "peer", from.String(), "err", err)
		return size, nil
	}
	defer stream.Close()
	defer context.AfterFunc(ctx, stream.Reset)()
	stream.SetStallTimeout(stallTimeout)

	request := fileRequest{Offset: uint64(size)}
	copy(request.SHA256[:], offered.SHA256)
	streamErr := binary.Write(stream, binary.BigEndian, request)

	piece := make([]byte, pieceBytes)
	for streamErr == nil && size < offered.Bytes && u.offeredFile() == offered {
		var n int
		n, streamErr = io.ReadFull(stream, piece[:min(pieceBytes, offered.Bytes-size)])
		if n == 0 {
			break
		}
		if err := u.writeAt(ctx, file, piece[:n], size); err != nil {
			return size, err
		}
		size += int64(n)
		u.changeCopy(func(c *fileCopy) {
			c.bytes = size
			c.lastProgress = time.Now()
		})
	}
	return size, nil
}

// serveFile implements fileService.
func (u *Manager) serveFile(_ context.Context, stream *link.Conn) error {
	defer stream.Close()
	stream.SetStallTimeout(stallTimeout)
	var request fileRequest
	if err := binary.Read(stream, binary.BigEndian, &request); err != nil {
		return err
	}
	c := u.currentCopy()
	if c.storedAt.IsZero() || c.of.SHA256 != string(request.SHA256[:]) {
		return nil
	}
	if request.Offset > uint64(c.of.Bytes) {
		return errors.New("the request begins after the end of the update file")
	}

	file, err := u.h.Env.Disk.OpenFile(u.storedPath())
	if err != nil {
		return err
	}
	defer file.Close()
	offset := int64(request.Offset)
	_, err = io.Copy(stream, io.NewSectionReader(file, offset, c.of.Bytes-offset))
	return err
}
