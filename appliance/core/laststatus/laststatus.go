// Package laststatus stores what an office has last observed, such as the time of its last backup, so that a restart erases no
// status. The file is written in the background and is not backed up, so it must hold nothing that mail depends on.
package laststatus

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"sync"
	"time"
)

// writeInterval is the least time between two writes, and thus the most that a crash loses.
const writeInterval = 5 * time.Second

// Files is the part of environment.Files that a Store uses.
type Files interface {
	Read(name string) ([]byte, error)
	Write(name string, content []byte, mode fs.FileMode) error
}

// content is the format of the file. Values with unknown keys are preserved.
type content struct {
	Node   string                     `json:"node"`
	Values map[string]json.RawMessage `json:"values"`
}

// Store holds the values of all keys. It is safe for concurrent use.
type Store struct {
	files   Files
	name    string
	log     *slog.Logger
	changed chan struct{} // holds a token while the file is outdated

	mu      sync.Mutex
	content content
}

// New returns an empty Store for the data directory dir. It does not access the disk.
func New(files Files, dir string, log *slog.Logger) *Store {
	return &Store{
		files:   files,
		name:    filepath.Join(dir, "status.json"),
		log:     log,
		changed: make(chan struct{}, 1),
		content: content{Values: map[string]json.RawMessage{}},
	}
}

// Load reads the file. If it is missing, damaged or that of another node ID, every status is unknown.
func (s *Store) Load(node string) {
	var stored content
	data, err := s.files.Read(s.name)
	if err == nil {
		err = json.Unmarshal(data, &stored)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.log.Warn("cannot read the last status", "err", err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.content.Node = node
	if err == nil && stored.Node == node {
		maps.Copy(s.content.Values, stored.Values)
	}
}

// Run writes the changes until ctx is done, and then those that remain.
func (s *Store) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		select {
		case <-s.changed:
			s.write()
		case <-ctx.Done():
		}

		select {
		case <-time.After(writeInterval):
		case <-ctx.Done():
		}
	}

	if len(s.changed) > 0 {
		s.write()
	}
	return nil
}

func (s *Store) write() {
	s.mu.Lock()
	data, err := json.Marshal(s.content)
	s.mu.Unlock()

	if err == nil {
		err = s.files.Write(s.name, data, 0o600)
	}
	if err != nil {
		s.log.Debug("cannot store the last status", "err", err) // a full or failing disk has its own alert
		s.markChanged()
	}
}

func (s *Store) markChanged() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// Key names a value of type T. The name and the JSON encoding of T are a stored format.
type Key[T any] string

// Get returns a copy of the value, or the zero value if it is unknown. The node loads the values before it starts any task.
func (k Key[T]) Get(s *Store) T {
	s.mu.Lock()
	data := s.content.Values[string(k)]
	s.mu.Unlock()

	var value, unknown T
	if data == nil || json.Unmarshal(data, &value) != nil {
		return unknown
	}
	return value
}

// Set replaces the value. It does not wait for the disk, so the caller may hold a mutex.
func (k Key[T]) Set(s *Store, value T) {
	data, err := json.Marshal(value)
	if err != nil {
		s.log.Warn("cannot encode a status", "key", string(k), "err", err)
		return
	}
	if string(data) == "null" {
		data = nil
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if !bytes.Equal(s.content.Values[string(k)], data) {
		s.content.Values[string(k)] = data
		s.markChanged()
	}
}
