package election

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"sync"

	"github.com/fxamacker/cbor/v2"
)

// The frozen state is a second copy of the machine, which trails it by a few seconds. If the log turns out to be damaged,
// this node then still knows its users, even without a master. It consists of a snapshot and, if that is large, a tail of the
// commands since, so that the cost of a change does not grow with the company.
const (
	frozenName = "frozen"
	tailName   = "frozen-tail"

	minTailBase  = 64 << 10 // a smaller snapshot is as cheap to write as a tail
	maxTailBytes = 32 << 10
)

// storedTail is the content of the file tailName.
type storedTail struct {
	Base     [sha256.Size]byte `cbor:"1,keyasint"` // of the snapshot that it continues
	Commands []tailCommand     `cbor:"2,keyasint"`
}

type tailCommand struct {
	Index uint64 `cbor:"1,keyasint"`
	Term  uint64 `cbor:"2,keyasint"`
	Data  []byte `cbor:"3,keyasint"`
}

// tail collects the commands that a Raft instance applies after a snapshot was frozen.
type tail struct {
	base [sha256.Size]byte // owned by Run

	mu         sync.Mutex
	isComplete bool // the snapshot and commands together are the machine's state
	commands   []tailCommand
	bytes      int
}

// reset empties the tail. A complete one must begin before its snapshot is taken.
func (t *tail) reset(isComplete bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isComplete, t.commands, t.bytes = isComplete, nil, 0
}

func (t *tail) add(c tailCommand) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.bytes += len(c.Data); t.isComplete && t.bytes <= maxTailBytes {
		c.Data = slices.Clone(c.Data)
		t.commands = append(t.commands, c)
	} else {
		t.isComplete, t.commands, t.bytes = false, nil, 0
	}
}

func (t *tail) read() (commands []tailCommand, isComplete bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.commands, t.isComplete
}

// thaw restores the frozen state into the machine.
func (e *Election) thaw() error {
	b, err := e.d.Storage.load(frozenName)
	if err != nil || b == nil {
		return err
	}
	if err := e.d.Machine.Restore(bytes.NewReader(b)); err != nil {
		return fmt.Errorf("restore the frozen state: %w", err)
	}
	if err := e.applyTail(b); err != nil {
		e.log.Warn("the second copy of the domain state lacks its latest changes", "err", err)
	}
	return nil
}

// thawIfEmpty calls thaw if the stores have restored nothing. A log that was fetched again has no commit index until
// the next command, because the machine has applied its entries before. Without a state, the node would refuse its peers.
func (e *Election) thawIfEmpty() error {
	if at, _ := e.d.Machine.Applied(); at > 0 {
		return nil
	}
	return e.thaw()
}

// applyTail applies the stored tail, unless it continues another snapshot than base.
func (e *Election) applyTail(base []byte) error {
	b, err := e.d.Storage.load(tailName)
	if err != nil || b == nil {
		return err
	}
	var t storedTail
	if err := cbor.Unmarshal(b, &t); err != nil || t.Base != sha256.Sum256(base) {
		return err
	}
	for _, c := range t.Commands {
		if at, _ := e.d.Machine.Applied(); c.Index > at {
			if _, err := e.d.Machine.Apply(c.Index, c.Term, c.Data); err != nil {
				return err
			}
		}
	}
	return nil
}

// saveFrozen writes the whole state, which makes the stored tail obsolete.
func (e *Election) saveFrozen() error {
	t := new(tail)
	if l := e.current(); l != nil {
		t = &l.tail
	}
	t.reset(true)
	at, _ := e.d.Machine.Applied()
	b, err := encodeMachine(e.d.Machine)
	if err == nil {
		err = e.d.Storage.save(frozenName, b)
	}
	if t.base = sha256.Sum256(b); err != nil || len(b) < minTailBase {
		t.reset(false)
	}
	if err != nil {
		return fmt.Errorf("save the state: %w", err)
	}
	e.frozen = at
	return nil
}

func (e *Election) saveTail(t storedTail) error {
	b, err := cbor.Marshal(t)
	if err == nil {
		err = e.d.Storage.save(tailName, b)
	}
	if err == nil {
		e.frozen = t.Commands[len(t.Commands)-1].Index
	}
	return err
}

// keepCopy updates the frozen state. The last update of a run leaves no tail.
func (e *Election) keepCopy(isLast bool) {
	l := e.current()
	if l == nil || l.needsSnapshot.Load() {
		return
	}
	at, _ := e.d.Machine.Applied()
	commands, isComplete := l.tail.read()
	var err error
	switch hasTail := isComplete && len(commands) > 0; {
	case at <= e.frozen && !(isLast && hasTail):
	case hasTail && !isLast:
		err = e.saveTail(storedTail{l.tail.base, commands})
	default:
		err = e.saveFrozen()
	}
	if err != nil {
		e.log.Warn("the second copy of the domain state could not be written", "err", err)
	}
}
