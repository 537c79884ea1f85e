package backup

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"

	"filippo.io/age"

	"posthouse/mailstore/log"
	"posthouse/mesh"
)

// List returns the summary of a node's backup as stored at the destination. It can take minutes.
func List(ctx context.Context, nodeID mesh.NodeID, dial Dial) (Summary, error) {
	return askSummary(ctx, nodeID, "pages", dial)
}

// Describe is List for a caller that does not need every file name. Its reply is short, whatever the size of the backup.
// The result has at least one file if there is a backup, and its exported methods work as on the whole list.
func Describe(ctx context.Context, nodeID mesh.NodeID, dial Dial) (Summary, error) {
	return askSummary(ctx, nodeID, "brief", dial)
}

func askSummary(ctx context.Context, of mesh.NodeID, form string, dial Dial) (x Summary, err error) {
	err = ask(ctx, dial, "list "+of.String()+" "+form, func(r *bufio.Reader, _ net.Conn) error {
		err := readJSON(r, &x)
		if err == nil && x.Paged != nil && form != "brief" {
			x, err = readPaged(x, r, maxListed)
		}
		return err
	})
	return x, err
}

// Fetch downloads the message log from a node's backup and decrypts it into dir. It skips files that an
// earlier Fetch for the same node left there. secret is the secret key from NewKey, which was shown to
// an administrator. progress receives the percentage of files completed. After a *DamageError, the log is usable.
func Fetch(ctx context.Context, fs log.FS, dir string, nodeID mesh.NodeID, secret string, dial Dial, progress func(percent int)) error {
	x, err := list(ctx, nodeID, dial)
	if err != nil {
		return err
	}
	if err := fs.MkdirAll(dir); err != nil {
		return err
	}
	surplus, err := fileSizes(fs, dir)
	if err != nil {
		return err
	}
	for _, file := range x.Files {
		name, _ := unkeyed(file)
		delete(surplus, name)
	}
	for name := range surplus { // from another backup, or incomplete
		if err := fs.Remove(filepath.Join(dir, name)); err != nil {
			return err
		}
	}

	d := download{disk: fs, of: nodeID, summary: x, secret: secret, dial: dial, markPrefix: dir + ".damaged-"}
	if x.DamagedManifest != "" {
		d.damaged = []string{x.DamagedManifest}
	}
	for i, file := range x.Files {
		progress(100 * i / len(x.Files))
		name, _ := unkeyed(file)
		path := filepath.Join(dir, name)
		isLog := !strings.HasPrefix(name, officePrefix) && !strings.HasPrefix(name, outlinePrefix) && !isArchived(name)
		if !isLog || d.isComplete(file, path) {
			continue
		}
		if err := d.fetch(ctx, file, path); err != nil {
			return err
		}
	}
	return d.result()
}

// FetchOffice returns the office's identity and its copy of the company configuration from a node's
// backup, or nil if the backup was made by a version that backed up only mail.
func FetchOffice(ctx context.Context, nodeID mesh.NodeID, secret string, dial Dial) (o *Office, err error) {
	x, err := requireBackup(Describe(ctx, nodeID, dial))
	if err != nil {
		return nil, err
	}
	for _, file := range x.Files {
		if !strings.HasPrefix(file, officePrefix) {
			continue
		}
		err = get(ctx, nodeID, x, file, secret, dial, func(plain io.Reader) (err error) {
			o, err = readOffice(plain, maxOfficeBytes)
			return err
		})
	}
	return o, err
}

// list is like List, but requires a complete backup with valid file names.
func list(ctx context.Context, of mesh.NodeID, dial Dial) (Summary, error) {
	x, err := requireBackup(List(ctx, of, dial))
	x.indexVersions()
	return x, err
}

// requireBackup passes on the results of List or Describe, with an error unless there is a backup with valid file names.
func requireBackup(x Summary, err error) (Summary, error) {
	if err == nil && len(x.Files) == 0 {
		err = ErrNoBackup
	}
	for _, name := range x.Files {
		err = cmp.Or(err, check(name))
	}
	return x, err
}

// get reads one file of a backup. The error matches log.ErrDamaged if the file is at fault, and not the transfer.
func get(ctx context.Context, of mesh.NodeID, x Summary, file, secret string, dial Dial, read func(io.Reader) error) error {
	key, err := parseKey(secret)
	if err != nil {
		return err
	}
	_, mark := unkeyed(file)
	isRightKey := mark == markOf(key.Recipient().String())
	return getStored(ctx, of, x, file, dial, func(stored io.Reader) error {
		plain, err := openContent(file, stored, key)
		if errors.As(err, new(*age.NoIdentityMatchError)) && !isRightKey {
			return ErrWrongKey
		}
		if err != nil {
			return damagedFileError{err}
		}
		content := &trackedReader{r: plain}
		err = read(content)
		if content.failure != nil {
			return damagedFileError{content.failure}
		}
		return err
	})
}

// getStored reads one file without decrypting it. A failure of the transfer replaces the error of read.
func getStored(ctx context.Context, of mesh.NodeID, x Summary, file string, dial Dial, read func(io.Reader) error) error {
	err := ask(ctx, dial, fmt.Sprintf("get %s %s %d", of, file, x.versionOf(file)), func(r *bufio.Reader, _ net.Conn) error {
		stored := &trackedReader{r: &unpieces{r: r}}
		err := read(stored)
		return cmp.Or(stored.failure, err)
	})
	if err != nil {
		return fmt.Errorf("fetch %s: %w", file, err)
	}
	return nil
}

// damagedFileError matches log.ErrDamaged.
type damagedFileError struct{ cause error }

// Error implements error.
func (e damagedFileError) Error() string { return "file is missing or damaged: " + e.cause.Error() }

// Unwrap returns log.ErrDamaged.
func (damagedFileError) Unwrap() error { return log.ErrDamaged }

// Errors from reading a backup. Their texts are shown to administrators.
var (
	// ErrWrongKey means that the secret key is malformed or is not the one that decrypts the
	// backup.
	ErrWrongKey = errors.New("the key does not match this backup")
	// ErrNoBackup means that the destination has no finished backup of the office.
	ErrNoBackup = errors.New("there is no complete backup")
)

func ask(ctx context.Context, dial Dial, what string, f func(*bufio.Reader, net.Conn) error) error {
	c, err := dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	stop := context.AfterFunc(ctx, func() { c.Close() })
	defer stop()
	if _, err := io.WriteString(c, what+"\n"); err != nil {
		return err
	}
	return f(bufio.NewReaderSize(c, pieceSize), c)
}
