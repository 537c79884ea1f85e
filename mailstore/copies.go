package mailstore

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"slices"
	"time"

	"posthouse/transport"
)

// Copies recognizes messages by date and content, so that a repeated import adds only what is missing. The zero value
// is empty. It is not safe for concurrent use.
type Copies struct {
	have map[stamp][]func() ([32]byte, error)
}

// stamp is what two copies of one message have in common.
type stamp struct {
	received, size int64
}

// Add adds the messages of a folder.
func (c *Copies) Add(f *Folder) error {
	_, infos, err := f.List()
	if err != nil {
		return err
	}
	if c.have == nil {
		c.have = map[stamp][]func() ([32]byte, error){}
	}
	for _, i := range infos {
		s := stamp{i.Received.Unix(), i.Size}
		c.have[s] = append(c.have[s], func() ([32]byte, error) {
			m, err := f.Message(i.UID)
			if err != nil {
				return [32]byte{}, err
			}
			return Sum(m.Body)
		})
	}
	return nil
}

// AddAll adds the messages of all folders.
func (c *Copies) AddAll(mb *Mailbox) error {
	for _, x := range mb.Folders() {
		if x.NoSelect {
			continue
		}
		f, err := mb.Folder(x.Name)
		if err == nil {
			err = c.Add(f)
		}
		if err != nil && !errors.Is(err, ErrNoFolder) { // removed meanwhile
			return err
		}
	}
	return nil
}

// Take reports whether a message is known. Each known message matches only once.
func (c *Copies) Take(received time.Time, body transport.Body) (bool, error) {
	if len(c.have[stamp{received.Unix(), body.Size()}]) == 0 {
		return false, nil
	}
	sum, err := Sum(body)
	return err == nil && c.TakeSum(received, body.Size(), sum), err
}

// TakeSum is Take for a caller that has only the message's Sum.
func (c *Copies) TakeSum(received time.Time, size int64, sum [32]byte) bool {
	s := stamp{received.Unix(), size}
	for k, other := range c.have[s] {
		if x, err := other(); err == nil && x == sum {
			c.have[s] = slices.Delete(c.have[s], k, k+1)
			return true
		}
	}
	return false
}

// Sum returns the SHA-256 of a message.
func Sum(body transport.Body) (sum [32]byte, err error) {
	r, err := body.Open()
	if err != nil {
		return sum, err
	}
	defer r.Close()
	h := sha256.New()
	_, err = io.Copy(h, r)
	return [32]byte(h.Sum(nil)), err
}

// EnsureFolder opens a folder, creating it if necessary. A new folder is subscribed, because some mail clients show no
// others. It gets the special use unless another folder has it.
func (mb *Mailbox) EnsureFolder(ctx context.Context, name string, use SpecialUse) (*Folder, error) {
	f, err := mb.Folder(name)
	if !errors.Is(err, ErrNoFolder) {
		return f, err
	}
	if slices.ContainsFunc(mb.Folders(), func(x FolderInfo) bool { return x.Use == use }) {
		use = ""
	}
	if err := mb.CreateFolder(ctx, name, use); err != nil && !errors.Is(err, ErrExists) {
		return nil, err
	}
	if err := mb.Subscribe(ctx, name, true); err != nil {
		return nil, err
	}
	return mb.Folder(name)
}
