package imapd

import (
	"fmt"
	"math"
	"slices"

	"github.com/emersion/go-imap/v2"

	"posthouse/mailstore"
)

// This file has the parts of CONDSTORE and QRESYNC (RFC 7162) that several commands share.

// modSeq reads a mod-sequence. It accepts 0 everywhere, because iOS Mail has sent CHANGEDSINCE 0.
func (p *parser) modSeq() mailstore.ModSeq { return mailstore.ModSeq(p.number64()) }

func highestModSeq(n mailstore.ModSeq) imap.ResponseCode {
	return imap.ResponseCode(fmt.Sprint("HIGHESTMODSEQ ", n))
}

func (s *session) writeHighestModSeq() error {
	return s.conn.status("*", imap.StatusResponseTypeOK, highestModSeq(s.view.synchronizedUpTo()), "Highest mod-sequence")
}

// useModSeqs is called by a command that uses mod-sequences of the selected folder. It enables CONDSTORE (section 3.1).
func (s *session) useModSeqs() error { return s.turnOn(extensions{condstore: true}) }

var errNeedsQresync = bad("Use ENABLE QRESYNC first") // section 3.2.3

// resync is what a client remembers of a folder: the QRESYNC parameter of SELECT (section 3.2.5).
type resync struct {
	validity uint32
	since    mailstore.ModSeq
	known    imap.UIDSet
	// Some sequence numbers, and the UIDs that they had.
	sampleNumbers, sampleUIDs imap.UIDSet
}

func (p *parser) resync() *resync {
	r := &resync{known: imap.UIDSet{{Start: 1}}}
	p.expect('(')
	r.validity = p.nonZeroNumber()
	p.space()
	r.since = p.modSeq()
	more := p.more()
	if more && p.peek() != '(' {
		r.known = p.uidSet()
		more = p.more()
	}
	if more {
		p.expect('(')
		r.sampleNumbers = p.uidSet()
		p.space()
		r.sampleUIDs = p.uidSet()
		p.expect(')')
	}
	p.expect(')')
	return r
}

// String returns the parameter's value for the home of a shared folder. The sample is optional.
func (r *resync) String() string {
	return fmt.Sprintf("(%d %d %s)", r.validity, r.since, formatUIDs(r.known))
}

// unchangedUpTo returns the highest sampled UID that still has its sequence number, or 0. No message
// before it has been expunged (section 3.2.5.2).
func (r *resync) unchangedUpTo(current []mailstore.UID) (last mailstore.UID) {
	numbers, uids := sortedRanges(r.sampleNumbers), sortedRanges(r.sampleUIDs)
	for len(numbers) > 0 && len(uids) > 0 {
		n, uid := numbers[0].First, uids[0].First
		if int(n) > len(current) || current[n-1] != uid {
			break
		}
		last = uid
		if numbers[0].First++; n == numbers[0].Last {
			numbers = numbers[1:]
		}
		if uids[0].First++; uid == uids[0].Last {
			uids = uids[1:]
		}
	}
	return last
}

// writeResync reports what has changed in a folder that has just been selected.
func (s *session) writeResync(r *resync, messages []mailstore.Info) error {
	known := sortedRanges(r.known)
	if err := s.writeVanishedEarlier(r.since, known, r.unchangedUpTo(s.view.uids)); err != nil {
		return err
	}
	for i := range messages {
		m := &messages[i]
		for len(known) > 0 && known[0].Last < m.UID {
			known = known[1:]
		}
		if m.ModSeq > r.since && len(known) > 0 && known[0].First <= m.UID {
			if err := s.writeFlagUpdate(uint32(i+1), m); err != nil {
				return err
			}
		}
	}
	return nil
}

// writeVanishedEarlier reports the wanted UIDs that were expunged after since and are not in the view
// (section 3.2.10.1). If the store no longer knows them, it reports every missing UID above
// unchangedUpTo, as section 3.2.6 requires.
func (s *session) writeVanishedEarlier(since mailstore.ModSeq, wanted []mailstore.UIDRange, unchangedUpTo mailstore.UID) error {
	v := s.view
	expunged, isKnown, err := v.folder.ExpungedSince(since)
	if err != nil {
		return err
	}
	if !isKnown {
		expunged = []mailstore.UIDRange{{First: unchangedUpTo + 1, Last: math.MaxUint32}}
	}
	vanished := intersect(intersect(expunged, wanted), v.missing())
	for part := range slices.Chunk(vanished, maxVanishedPerLine) {
		b := append(s.conn.begin(), "* VANISHED (EARLIER) "...)
		if err := s.conn.endLine(appendRanges(b, part)); err != nil {
			return err
		}
	}
	return nil
}

// maxVanishedPerLine keeps VANISHED responses below the line limits of clients.
const maxVanishedPerLine = 300
