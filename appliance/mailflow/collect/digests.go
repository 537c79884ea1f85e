package collect

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/setting"
	"posthouse/mailstore/imapfetch"
	"posthouse/mesh"
	"posthouse/transport"
)

// A match says what the digest rows show about a listed UID.
const (
	// noDigest means that the UID is new, or that release 1.4 has collected its message.
	noDigest byte = '-'
	// stillListed means that the UID has been listed with the same size since its message was last retrieved.
	stillListed byte = '='
	// maybeReused means that the UID was used before, and may now belong to another message.
	maybeReused byte = '?'
)

const (
	// unknownDigest takes the place of the digest in the row of a message that release 1.4 has collected.
	unknownDigest = "-"
	// unknownSize differs from every size in a listing.
	unknownSize = math.MinInt64
)

var (
	matchCall = peer.Call[matchQuery, matchResult]{Path: "/offices/collect/match", From: peer.Candidates, MaxBytes: 96 << 20,
		Timeout: 5 * time.Minute}
	identifyCall = peer.Call[identifyQuery, identity]{Path: "/offices/collect/identify", From: peer.Candidates, MaxBytes: 1 << 10,
		Timeout: time.Minute}
)

// identityRows are the digest, size and message ID for each of a provider's IDs.
var identityRows = setting.MailboxRow{Name: "collected/digests/"}

// matchQuery asks a home to compare a provider's listing with its digest rows.
type matchQuery struct {
	Mailbox mesh.MailboxID `json:"mailbox"`
	Account string         `json:"account"`
	// Keys has the messageID of each listed UID, and SizesBytes the listed size.
	Keys       []transport.MessageID `json:"keys"`
	SizesBytes []int64               `json:"sizes_bytes"`
	// Since is the account's.
	Since int64 `json:"since,omitempty"`
}

func newMatchQuery(a account, m mesh.MailboxID, listing []imapfetch.InboxMessage) matchQuery {
	q := matchQuery{Mailbox: m, Account: a.id(), Since: a.Since}
	for _, listed := range listing {
		q.Keys = append(q.Keys, messageID(q.Account, listed.UID))
		q.SizesBytes = append(q.SizesBytes, listed.SizeBytes)
	}
	return q
}

type matchResult struct {
	// Matches has one match for each key.
	Matches []byte `json:"matches"`
	// IDs has, by index, the ID of each message that is still listed and was not accepted under its key.
	IDs map[int]transport.MessageID `json:"ids,omitempty"`
	// Ages has one age for each key, or none if there is no old mail. NeedsOldListing is set if the home cannot tell yet.
	Ages            []byte `json:"ages,omitempty"`
	NeedsOldListing bool   `json:"needs_old_listing,omitempty"`
}

// identifyQuery asks a home which ID belongs to the content of a retrieved message.
type identifyQuery struct {
	Mailbox   mesh.MailboxID      `json:"mailbox"`
	Account   string              `json:"account"`
	Key       transport.MessageID `json:"key"`
	Digest    string              `json:"digest"`
	SizeBytes int64               `json:"size_bytes"`
	// IsKeyUsed is set if a message may have been accepted under Key.
	IsKeyUsed bool `json:"is_key_used,omitempty"`
}

// identity is the message ID that belongs to some content, and the state of its receipt.
type identity struct {
	ID    transport.MessageID `json:"id"`
	State byte                `json:"state"`
}

// newID returns the ID for content that has none yet. A used key would make the home drop the message as a repeat.
func (q identifyQuery) newID() transport.MessageID {
	if !q.IsKeyUsed {
		return q.Key
	}
	return messageID(q.Account, q.Key.String()+"\x00"+q.Digest)
}

// digestRow records that a UID had some content. The row's name ends in DIGEST/KEY, and its fields are stored in big-endian order.
type digestRow struct {
	// ID is the message ID under which that content, and no other, is accepted.
	ID        transport.MessageID
	SizeBytes int64
	// GoneSince is when the UID ceased to have that content, in Unix seconds, or 0.
	GoneSince int64
}

func (row digestRow) encode() []byte {
	value, _ := binary.Append(nil, binary.BigEndian, row) // all fields have a fixed size
	return value
}

func digestRows(m mesh.MailboxID, accountID string) string {
	return identityRows.Key(m) + accountID + "/"
}

// readDigests returns the digest rows with a prefix, by the rest of their names.
func (s *Service) readDigests(prefix string) (map[string]digestRow, error) {
	found := map[string]digestRow{}
	var decodeErr error
	err := s.h.Store.Rows().Scan(prefix, func(name string, value []byte) bool {
		var row digestRow
		_, decodeErr = binary.Decode(value, binary.BigEndian, &row)
		found[strings.TrimPrefix(name, prefix)] = row
		return decodeErr == nil
	})
	if decodeErr != nil {
		return nil, fmt.Errorf("read the digests of collected mail: %w", decodeErr)
	}
	return found, err
}

// serveMatch records which content has left the provider, and returns the match of each listed UID.
func (s *Service) serveMatch(ctx context.Context, _ peer.Caller, q matchQuery) (result matchResult, _ error) {
	if len(q.Keys) != len(q.SizesBytes) {
		return result, peer.ErrInvalid
	}
	if err := s.checkLive(ctx, q.Mailbox); err != nil {
		return result, err
	}

	sizes := map[string]int64{}
	for i, key := range q.Keys {
		sizes[key.String()] = q.SizesBytes[i]
	}
	prefix := digestRows(q.Mailbox, q.Account)
	all, err := s.readDigests(prefix)
	if err != nil {
		return result, err
	}
	changes := map[string][]byte{}
	if err := s.addRowsForOldReceipts(q, sizes, all, changes); err != nil {
		return result, err
	}

	if err := s.addAges(q, all, &result, changes); err != nil {
		return result, err
	}

	rowCounts := map[string]int{}
	presentCounts := map[string]int{}
	for name, row := range all {
		_, key, _ := strings.Cut(name, "/")
		rowCounts[key]++
		if row.GoneSince == 0 {
			presentCounts[key]++
		}
	}

	now := s.h.TrustedNow()
	matches := map[string]byte{}
	ids := map[string]transport.MessageID{}
	for name, row := range all {
		digest, key, _ := strings.Cut(name, "/")
		size, isListed := sizes[key]
		isSameSize := isListed && size == row.SizeBytes
		for _, used := range []string{key, row.ID.String()} {
			if _, exists := matches[used]; !exists {
				matches[used] = maybeReused
			}
		}

		// If a UID seems to have two contents, both count as gone, and the next retrieval decides.
		isCurrent := isSameSize && row.GoneSince == 0 && presentCounts[key] == 1
		switch {
		case isSameSize && digest == unknownDigest && rowCounts[key] == 1:
			matches[key] = noDigest
			row.GoneSince = 0
		case isCurrent && digest != unknownDigest:
			matches[key] = stillListed
			ids[key] = row.ID
		case row.GoneSince == 0:
			row.GoneSince = now.Unix()
		case now.Sub(time.Unix(row.GoneSince, 0)) > receiptLife:
			// The row must outlast the delivery history, which would drop another message with this ID.
			isStored, err := s.h.Store.Mail().HasStored(row.ID, q.Mailbox)
			if err != nil {
				return result, err
			}
			if !isStored {
				changes[prefix+name] = nil
			}
		}
		if row != all[name] {
			changes[prefix+name] = row.encode()
		}
	}

	result.IDs = map[int]transport.MessageID{}
	for i, key := range q.Keys {
		result.Matches = append(result.Matches, cmp.Or(matches[key.String()], noDigest))
		if id, exists := ids[key.String()]; exists && id != key {
			result.IDs[i] = id
		}
	}
	if err := s.updatePossibleRepeats(q, result, changes); err != nil {
		return result, err
	}
	return result, writeReceipts(ctx, s.h.Store.Rows(), q.Mailbox, changes)
}

// addRowsForOldReceipts adds a row with unknownDigest to all and to changes for each receipt that no row mentions. That
// row proves no content, but shows when the UID returns with another size.
func (s *Service) addRowsForOldReceipts(q matchQuery, sizes map[string]int64, all map[string]digestRow, changes map[string][]byte) error {
	isMentioned := map[string]bool{}
	for name, row := range all {
		_, key, _ := strings.Cut(name, "/")
		isMentioned[key] = true
		isMentioned[row.ID.String()] = true
	}

	prefix := accountRows(q.Mailbox, q.Account)
	return s.h.Store.Rows().Scan(prefix, func(name string, receipt []byte) bool {
		key := strings.TrimPrefix(name, prefix)
		row := digestRow{SizeBytes: unknownSize}
		if isMentioned[key] || row.ID.UnmarshalText([]byte(key)) != nil {
			return true
		}

		hasLeft := len(receipt) > 1
		if size, isListed := sizes[key]; isListed && !hasLeft {
			row.SizeBytes = size
		}
		all[unknownDigest+"/"+key] = row
		changes[digestRows(q.Mailbox, q.Account)+unknownDigest+"/"+key] = row.encode()
		return true
	})
}

// serveIdentify returns the ID of a message's content, which is on disk by then. So is the message, if its state is delivered.
func (s *Service) serveIdentify(ctx context.Context, _ peer.Caller, q identifyQuery) (identity, error) {
	if err := s.checkLive(ctx, q.Mailbox); err != nil {
		return identity{}, err
	}

	prefix := digestRows(q.Mailbox, q.Account) + q.Digest + "/"
	sameContent, err := s.readDigests(prefix)
	if err != nil {
		return identity{}, err
	}
	row := digestRow{ID: chooseID(q, sameContent), SizeBytes: q.SizeBytes}
	changes := map[string][]byte{}
	if row != sameContent[q.Key.String()] {
		changes[prefix+q.Key.String()] = row.encode()
	}

	receipts := accountRows(q.Mailbox, q.Account)
	receipt, err := s.h.Store.Rows().Get(receipts + row.ID.String())
	if err != nil {
		return identity{}, err
	}
	state, err := s.stateOf(receiptQuery{Mailbox: q.Mailbox}, row.ID, string(receipt))
	if err != nil {
		return identity{}, err
	}
	if state == delivered && string(receipt) != string(delivered) {
		changes[receipts+row.ID.String()] = []byte{delivered}
	}
	return identity{row.ID, state}, writeReceipts(ctx, s.h.Store.Rows(), q.Mailbox, changes)
}

// chooseID returns the ID that the content had under this UID, or under one that has left the provider, or else a new ID.
// Identical messages that are listed together thus remain separate. sameContent has the rows with q.Digest, by key.
func chooseID(q identifyQuery, sameContent map[string]digestRow) transport.MessageID {
	if row, exists := sameContent[q.Key.String()]; exists {
		return row.ID
	}
	for _, key := range slices.Sorted(maps.Keys(sameContent)) {
		if row := sameContent[key]; row.GoneSince != 0 {
			return row.ID
		}
	}
	return q.newID()
}
