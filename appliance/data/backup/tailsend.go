package backup

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"filippo.io/age"
	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/data/backup/tail"
	"posthouse/mailstore/log"
)

// tailBase is a nightly backup that a tail can follow.
type tailBase struct {
	at      time.Time
	keyMark string
	start   *tail.Position // nil if an older version has made or stored the backup
	state   []byte         // its domain state, if this process has made it
}

func baseOf(x Summary) tailBase {
	_, mark := unkeyed(x.Files[0])
	return tailBase{at: x.At, keyMark: mark, start: x.Start}
}

// follower sends the tail of one base.
type follower struct {
	tailBase
	// sent is the tail that the destination has. It is valid only if isConfirmed is set.
	sent        tail.State
	isConfirmed bool
	// stateVersion is the index and term at which state was the current one.
	stateVersion [2]uint64
	stateSentAt  time.Time
	completeAt   time.Time // when the tail last had all changes
	// obstacle is why the tail cannot continue. Only the next nightly backup removes it.
	obstacle error
}

func (f *follower) end() tail.Position {
	if f.sent.Pieces() == 0 {
		return *f.start
	}
	return f.sent.End
}

// tailSender adds pieces to the tails at one destination.
type tailSender struct {
	b          *Backups
	dial       Dial
	key        string
	compressor tail.Compressor
	// pieceBytes follows the line's speed, so that a change of the domain state never waits long behind a piece of the log.
	pieceBytes int64
}

const (
	minPieceBytes = 64 << 10
	maxPieceBytes = 8 << 20
	pieceTime     = 2 * time.Second
	// pieceLimit allows for a whole domain state on a narrow line that mail has priority on.
	pieceLimit = 10 * time.Minute
)

// errBaseChanged reports that the destination has another latest backup than the sender assumed.
var errBaseChanged = errors.New("the backup location has another backup than expected")

// nextPiece is a piece that is ready to be sent.
type nextPiece struct {
	tail.Piece
	after        tail.State
	state        []byte // the domain state in the piece, or nil
	stateVersion [2]uint64
	isLast       bool // the tail has all changes once it has this piece
}

// prepare returns the piece that follows what f has sent, or nil if there are no changes. The domain state goes first.
func (s *tailSender) prepare(f *follower) (*nextPiece, error) {
	next := &nextPiece{Piece: tail.Piece{Base: f.at.UnixNano()}, after: f.sent}
	next.after.End = f.end()
	readAt := s.b.Company.Now()
	hasMail := s.b.Store.Journal().LastChange() > next.after.End.Log.Seq
	if err := s.addState(f, next); err != nil {
		return nil, err
	}
	if next.state == nil && !hasMail {
		return nil, nil
	}

	next.isLast = !hasMail
	if next.state == nil {
		changes, err := s.b.Store.Journal().ReadTail(next.after.End.Log, max(s.pieceBytes, minPieceBytes))
		if err != nil || len(changes.Extents) == 0 {
			return nil, err
		}
		next.after.LogPieces++
		next.after.LogBytes += changes.SizeBytes
		next.after.End.Log = changes.End
		next.Number = next.after.LogPieces
		next.Extents = changes.Extents
		next.isLast = changes.IsComplete
		for _, r := range s.b.Store.Journal().UrgentAfter(changes.End.Seq) {
			next.Rows = append(next.Rows, r.Meta)
		}
	}

	if next.isLast {
		next.after.CompleteAt = readAt.UnixNano()
	}
	return next, nil
}

// addState puts the domain state into next if the destination has another. After one such piece, the log has its turn, so that
// a series of commands cannot hold up the mail.
func (s *tailSender) addState(f *follower, next *nextPiece) error {
	index, term := s.b.state.Applied()
	next.stateVersion = [2]uint64{index, term}
	if next.stateVersion == f.stateVersion || time.Since(f.stateSentAt) < pieceTime {
		return nil
	}

	office, err := s.b.DescribeOffice()
	if err != nil {
		return err
	}
	state, sum := office.State, tail.Sum(office.State)
	if sum == next.after.End.StateSum {
		f.state, f.stateVersion = state, next.stateVersion
		return nil
	}
	if tail.Sum(f.state) != next.after.End.StateSum {
		f.state = nil
	}

	next.SetState(f.state, state)
	next.state = state
	next.after.OfficePieces++
	next.after.End.StateSum = sum
	next.Number = next.after.OfficePieces
	office.State = nil
	next.Office, err = office.Encode()
	return err
}

// send adds one piece to the tail of f if there are changes, and reports whether the tail then has all of them. kept are the bases
// whose tails the destination must keep, and latest is the time of the backup that the destination should have, or zero.
func (s *tailSender) send(ctx context.Context, f *follower, kept []int64, latest time.Time) (isComplete bool, err error) {
	var next *nextPiece
	if f.isConfirmed {
		if next, err = s.prepare(f); next == nil {
			return err == nil, err
		}
	}

	request := fmt.Sprint("append ", f.at.UnixNano())
	for _, other := range kept {
		if other != f.at.UnixNano() {
			request += fmt.Sprint(" ", other)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, pieceLimit)
	defer cancel()

	began := time.Now()
	err = ask(ctx, s.dial, request, func(r *bufio.Reader, c net.Conn) error {
		offer, err := s.readOffer(r, f, latest)
		if err != nil {
			return err
		}
		if !f.isConfirmed || offer.Tail != f.sent {
			if err := s.adopt(f, offer.Tail); err != nil {
				return err
			}
			next, err = s.prepare(f)
		}
		if next == nil {
			return err
		}
		if offer.IsFull {
			return ErrFull
		}
		return s.write(next, r, c)
	})
	if err != nil || next == nil || next.isLast {
		s.pieceBytes = 0 // the line may be slower at the next backlog
	}
	if err != nil || next == nil {
		return err == nil, err
	}

	f.sent = next.after
	if next.state != nil {
		f.state, f.stateVersion, f.stateSentAt = next.state, next.stateVersion, time.Now()
	} else if !next.isLast {
		s.adaptPieceSize(time.Since(began))
	}
	return next.isLast, nil
}

// readOffer reads the destination's state, and returns an error unless this office may add to the tail.
func (s *tailSender) readOffer(r io.Reader, f *follower, latest time.Time) (offer appendOffer, err error) {
	const maxOfferBytes = 1 << 10
	if err := cbor.NewDecoder(io.LimitReader(r, maxOfferBytes)).Decode(&offer); err != nil {
		return offer, err
	}
	if err := s.b.compareLatest(later(timeOf(offer.Latest), timeOf(offer.Tail.SentAt))); err != nil {
		return offer, err
	}
	if err := s.b.checkNotHeld(); err != nil {
		return offer, err
	}

	if !latest.IsZero() && offer.Latest != latest.UnixNano() {
		return offer, errBaseChanged
	}
	return offer, nil
}

// adopt continues from the destination's tail, if that belongs to this log.
func (s *tailSender) adopt(f *follower, stored tail.State) error {
	if stored != f.sent {
		f.completeAt = timeOf(stored.CompleteAt)
	}
	f.sent = stored
	f.stateVersion = [2]uint64{}
	_, err := s.b.Store.Journal().ReadTail(f.end().Log, 1)
	f.isConfirmed = err == nil
	return err
}

// write encrypts and sends a piece.
func (s *tailSender) write(next *nextPiece, r *bufio.Reader, c net.Conn) error {
	//lint:ignore SA1019 Released versions and their backups use X25519 keys.
	to, err := age.ParseX25519Recipient(s.key)
	if err != nil {
		return fmt.Errorf("backup key: %w", err)
	}
	var data bytes.Buffer
	plain, err := age.Encrypt(&data, to)
	if err != nil {
		return err
	}
	if err := errors.Join(s.compressor.Write(plain, next.Piece), plain.Close()); err != nil {
		return err
	}

	sentAt, err := s.b.claimPiece()
	if err != nil {
		return err
	}
	next.after.SentAt = sentAt.UnixNano()
	head, err := tail.NewHead(next.after, data.Bytes())
	if err != nil {
		return err
	}

	w := bufio.NewWriterSize(c, pieceSize)
	if err := errors.Join(head.Copy(w, &data), w.Flush()); err != nil {
		return err
	}
	return ok(r)
}

func (s *tailSender) adaptPieceSize(took time.Duration) {
	s.pieceBytes = max(s.pieceBytes, minPieceBytes)
	if took < pieceTime/2 {
		s.pieceBytes = min(2*s.pieceBytes, maxPieceBytes)
	} else if took > pieceTime {
		s.pieceBytes /= 2
	}
}

// isFinal reports whether an error of send ends a tail.
func isFinal(err error) bool {
	return errors.Is(err, log.ErrCompacted) || errors.Is(err, log.ErrOtherLog) || errors.Is(err, log.ErrDamaged)
}
