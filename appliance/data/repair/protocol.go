package repair

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/log"
	"posthouse/mailstore/move"
	"posthouse/mailstore/replica"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/link"
)

// On a stream, the home sends a request and receives a reply. It then sends the index of each offer that it wants, and
// receives the message in pieces. After the index endOfMessages, another reply or the rows (as in move.Give) follow if the reply says so.
const (
	service       = "repair/1"
	endOfMessages = -1
	pieceBytes    = 128 << 10
	// silence is how long a stream may make no progress. It covers reading the offered messages from a slow disk.
	silence = 10 * time.Minute
)

type request struct {
	Mailbox mesh.MailboxID `cbor:"1,keyasint"`
	Epoch   uint32         `cbor:"2,keyasint"`
	// Stamps asks for the messages with these dates and sizes, because a damaged message may have moved since the copy was current.
	Stamps []stamp `cbor:"3,keyasint,omitempty"`
	// WantsLost asks for all messages except those in Known, and for the rows if they differ.
	WantsLost  bool          `cbor:"4,keyasint,omitempty"`
	Known      []knownFolder `cbor:"5,keyasint,omitempty"`
	RowsDigest []byte        `cbor:"6,keyasint,omitempty"`
	// AcceptsMore is always set, because 1.6 sends no reply.HasMore to a home without it.
	AcceptsMore bool `cbor:"7,keyasint,omitempty"`
}

type knownFolder struct {
	ID   uint32             `cbor:"1,keyasint"`
	UIDs [][2]mailstore.UID `cbor:"2,keyasint,omitempty"` // the first and last of each range, ascending
}

type stamp struct {
	_              struct{} `cbor:",toarray"`
	Received, Size int64    // Unix seconds; bytes
}

func stampOf(info *mailstore.Info) stamp {
	return stamp{Received: info.Received.Unix(), Size: info.Size}
}

type reply struct {
	Offers []offer `cbor:"1,keyasint,omitempty"`
	// SharesUIDs reports that a folder ID and UID mean the same message in the copy as at the home.
	SharesUIDs bool `cbor:"2,keyasint,omitempty"`
	SendsRows  bool `cbor:"3,keyasint,omitempty"`
	// HasMore reports that the offers did not fit in one reply, and that another follows.
	HasMore bool `cbor:"4,keyasint,omitempty"`
}

// offer describes an intact message of a copy.
type offer struct {
	Folder     uint32            `cbor:"1,keyasint"`
	FolderName string            `cbor:"2,keyasint"`
	UID        mailstore.UID     `cbor:"3,keyasint"`
	Stamp      stamp             `cbor:"4,keyasint"`
	Flags      []mailstore.Flag  `cbor:"5,keyasint,omitempty"`
	Sum        [sha256.Size]byte `cbor:"6,keyasint"`

	body transport.Body // only at the office that has the copy
}

// eachFolder calls visit with each folder's ID and messages.
func eachFolder(mb *mailstore.Mailbox, visit func(f *mailstore.Folder, id uint32, name string, infos []mailstore.Info) error) error {
	for _, x := range mb.Folders() {
		if x.NoSelect {
			continue
		}
		f, err := mb.Folder(x.Name)
		if err != nil {
			return err
		}
		status, infos, err := f.List()
		if err == nil {
			err = visit(f, mailstore.FolderNumber(status.UIDValidity), x.Name, infos)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// findOffers returns the intact messages that a request asks for.
func findOffers(ctx context.Context, mb *mailstore.Mailbox, q *request) (offers []offer, err error) {
	isWanted, known := map[stamp]bool{}, map[uint32][][2]mailstore.UID{}
	for _, x := range q.Stamps {
		isWanted[x] = true
	}
	for _, x := range q.Known {
		known[x.ID] = x.UIDs
	}
	err = eachFolder(mb, func(f *mailstore.Folder, id uint32, name string, infos []mailstore.Info) error {
		ranges := known[id]
		for _, info := range infos {
			for len(ranges) > 0 && ranges[0][1] < info.UID {
				ranges = ranges[1:]
			}
			if isKnown := len(ranges) > 0 && ranges[0][0] <= info.UID; !isWanted[stampOf(&info)] && (isKnown || !q.WantsLost) {
				continue
			}
			x := offer{Folder: id, FolderName: name, UID: info.UID, Stamp: stampOf(&info), Flags: info.Flags}
			m, err := f.Message(info.UID)
			if err == nil {
				x.body = m.Body
				x.Sum, err = mailstore.Sum(m.Body)
			}
			if err == nil {
				offers = append(offers, x)
			} else if !log.IsDamage(err) {
				return err
			}
		}
		return context.Cause(ctx)
	})
	return offers, err
}

func (x *offer) writeTo(w io.Writer) error {
	r, err := x.body.Open()
	if err != nil {
		return err
	}
	defer r.Close()
	_, err = io.Copy(w, r)
	return err
}

// pieceWriter sends what is written to it in frames.
type pieceWriter struct{ c *move.Conn }

func (w pieceWriter) Write(b []byte) (int, error) {
	for piece := range slices.Chunk(b, pieceBytes) {
		if err := w.c.Write(piece); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

func rowsDigest(d replica.Deps, m mesh.MailboxID) (digest []byte, err error) {
	h := sha256.New()
	for _, prefix := range d.RowPrefixes(m) {
		err = errors.Join(err, d.Rows.Scan(prefix, func(key string, value []byte) bool {
			fmt.Fprintf(h, "%q %d %s", key, len(value), value)
			return true
		}))
	}
	return h.Sum(nil), err
}

func (s *Service) moveDeps() move.Deps {
	d := s.Moves.Stores()
	return move.Deps{Store: d.Store, Rows: d.Rows, Journal: d.Journal, RowPrefixes: d.RowPrefixes}
}

// open makes a stream fail when it stalls or when ctx ends, and returns the function that closes it.
func open(ctx context.Context, stream *link.Conn) (_ *move.Conn, closeStream func()) {
	stream.SetStallTimeout(silence)
	stop := context.AfterFunc(ctx, stream.Reset)
	return move.NewConn(stream), func() { stop(); stream.Close() }
}

// serve sends messages from a replica or an old mailbox to the mailbox's home, and to no other office.
func (s *Service) serve(ctx context.Context, stream *link.Conn) error {
	c, closeStream := open(ctx, stream)
	defer closeStream()
	var q request
	if err := errors.Join(c.Read(&q), s.Lifecycle.CheckStarted()); err != nil {
		return err
	}
	if u, ok := s.Company.State().UserByMailbox(q.Mailbox); !ok || u.Home != stream.Peer() {
		return errors.New("the peer does not host the mailbox")
	}
	var r reply
	mb, err := s.Store.Mail().Mailbox(q.Mailbox)
	if err == nil {
		r, err = s.answer(ctx, mb, &q)
	}
	if err != nil && !errors.Is(err, mailstore.ErrNoMailbox) {
		return err
	}
	err = sendOffers(c, r)
	if err == nil && r.SendsRows {
		noFolder := func(mailstore.FolderInfo) (string, mailstore.SpecialUse) { return "", "" }
		_, err = move.GivePart(ctx, s.moveDeps(), c, mb, move.Part{Folder: noFolder}, nil)
	}
	return err
}

// sendOffers sends a reply, in parts if necessary, and the messages that the home requests.
func sendOffers(c *move.Conn, r reply) error {
	err := c.Write(&r)
	if half := len(r.Offers) / 2; errors.Is(err, move.ErrFrameSize) && half > 0 {
		first := r
		first.Offers, first.HasMore = r.Offers[:half], true
		if err := sendOffers(c, first); err != nil {
			return err
		}
		r.Offers = r.Offers[half:]
		return sendOffers(c, r)
	}

	for err == nil {
		var i int
		if err = c.Read(&i); err != nil || i < 0 || i >= len(r.Offers) {
			break
		}
		err = r.Offers[i].writeTo(pieceWriter{c})
	}
	return err
}

func (s *Service) answer(ctx context.Context, mb *mailstore.Mailbox, q *request) (r reply, err error) {
	checkpoint := s.Moves.Replicas()[q.Mailbox].Replica
	if r.SharesUIDs = mb.Epoch() == q.Epoch; checkpoint != nil {
		r.SharesUIDs = checkpoint.Position.Epoch == q.Epoch && !checkpoint.IsDiverged
	}
	if q.WantsLost {
		if checkpoint == nil || !r.SharesUIDs { // an old mailbox or a diverged replica is kept anyway
			return r, nil
		}
		digest, err := rowsDigest(s.Moves.Stores(), q.Mailbox)
		if err != nil {
			return r, err
		}
		r.SendsRows = !bytes.Equal(digest, q.RowsDigest)
	}
	r.Offers, err = findOffers(ctx, mb, q)
	return r, err
}
