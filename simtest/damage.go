package simtest

import (
	"bytes"
	"errors"
	"path/filepath"
)

// Damage zeroes size bytes of an office's message log at each place where text is stored, as bad sectors would. The
// office may be running. A few bytes damage one body; several KiB also destroy the records that follow it.
func (w *World) Damage(office, text string, size int) {
	w.tb.Helper()
	o := w.Office(office)
	dir, places := filepath.Join(o.cfg.DataDir, "log"), 0
	files, err := o.disk().ReadDir(dir)
	for _, file := range files {
		name := filepath.Join(dir, file.Name)
		content := o.disk().Peek(name)
		for at := 0; ; places++ {
			i := bytes.Index(content[at:], []byte(text))
			if i < 0 {
				break
			}
			err = errors.Join(err, o.zero(name, at+i, min(size, len(content)-at-i)))
			at += i + len(text)
		}
	}
	if err != nil || places == 0 {
		w.tb.Fatalf("damage %q at %s: found in %d places: %v", text, office, places, err)
	}
	w.note("%s: %d bytes of the log are damaged at %q", office, size, text)
}

// zero overwrites a file in place, so that a node that has it open sees the change.
func (o *Office) zero(name string, offset, size int) error {
	f, err := o.disk().OpenFile(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(make([]byte, size), int64(offset))
	return errors.Join(err, f.Sync(), f.Close())
}

// DropIndex discards a stopped office's index, so that its next start replays the log as `posthouse store rebuild` does.
func (w *World) DropIndex(office string) {
	o := w.Office(office)
	o.waitExited()
	o.view.Rewind(0)
	w.note("%s: the index is discarded", office)
}
