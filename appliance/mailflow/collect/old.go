package collect

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/setting"
	"posthouse/mailstore/imapfetch"
	"posthouse/mesh"
	"posthouse/transport"
)

// Old mail was at the provider when its mailbox was added. The home has a row for each such UID, with the size and one of
// these ages, and a row with the account's Since.
const (
	newMail     byte = '-'
	oldMail     byte = 'o'
	skippedMail byte = 's' // old, and not to be collected
)

// maxClockSkew is how far a provider's clock may be behind before it makes new mail seem old.
const maxClockSkew = time.Hour

var oldCall = peer.Call[oldListing, peer.None]{Path: "/offices/collect/old", From: peer.Candidates, MaxBytes: 96 << 20,
	Timeout: 5 * time.Minute}

// initialIDRows are the IDs that were at the provider when its mailbox was added.
var initialIDRows = setting.MailboxRow{Name: "collected/old/"}

// oldListing replaces the old mail of an account.
type oldListing struct {
	matchQuery
	IsSkipped bool `json:"is_skipped,omitempty"`
}

func sinceRow(m mesh.MailboxID, accountID string) string { return initialIDRows.Key(m) + accountID }

func oldRows(m mesh.MailboxID, accountID string) string { return sinceRow(m, accountID) + "/" }

func oldRow(sizeBytes int64, age byte) []byte {
	return append(binary.BigEndian.AppendUint64(nil, uint64(sizeBytes)), age)
}

func (s *Service) serveOld(ctx context.Context, _ peer.Caller, q oldListing) (none peer.None, _ error) {
	if len(q.Keys) != len(q.SizesBytes) {
		return none, peer.ErrInvalid
	}
	if err := s.checkLive(ctx, q.Mailbox); err != nil {
		return none, err
	}

	prefix := oldRows(q.Mailbox, q.Account)
	changes := map[string][]byte{}
	err := s.h.Store.Rows().Scan(prefix, func(name string, _ []byte) bool {
		changes[name] = nil
		return true
	})
	if err != nil {
		return none, err
	}
	age := oldMail
	if q.IsSkipped {
		age = skippedMail
	}
	for i, key := range q.Keys {
		changes[prefix+key.String()] = oldRow(q.SizesBytes[i], age)
	}
	if err := writeReceipts(ctx, s.h.Store.Rows(), q.Mailbox, changes); err != nil {
		return none, err
	}

	last := map[string][]byte{sinceRow(q.Mailbox, q.Account): strconv.AppendInt(nil, q.Since, 10)}
	return none, writeReceipts(ctx, s.h.Store.Rows(), q.Mailbox, last)
}

// addAges sets the ages in result, or else NeedsOldListing. It adds the updates of the rows to changes.
func (s *Service) addAges(q matchQuery, digests map[string]digestRow, result *matchResult, changes map[string][]byte) error {
	since, err := s.h.Store.Rows().Get(sinceRow(q.Mailbox, q.Account))
	if err != nil {
		return err
	}
	// An account that release 1.4 has saved has no Since.
	result.NeedsOldListing = q.Since != 0 && string(since) != strconv.FormatInt(q.Since, 10)
	if result.NeedsOldListing {
		return nil
	}

	prefix := oldRows(q.Mailbox, q.Account)
	stored := map[string][]byte{}
	err = s.h.Store.Rows().Scan(prefix, func(name string, value []byte) bool {
		stored[strings.TrimPrefix(name, prefix)] = bytes.Clone(value)
		changes[name] = nil
		return true
	})
	if err != nil || len(stored) == 0 {
		return err
	}

	result.Ages = bytes.Repeat([]byte{newMail}, len(q.Keys))
	for i, key := range q.Keys {
		for _, age := range []byte{oldMail, skippedMail} {
			if bytes.Equal(stored[key.String()], oldRow(q.SizesBytes[i], age)) {
				result.Ages[i] = age
				delete(changes, prefix+key.String())
			}
		}
	}

	for name := range digests { // collected mail is recognized by its content
		_, key, _ := strings.Cut(name, "/")
		delete(stored, key)
	}
	var vanished [][]byte
	for key, row := range stored {
		if _, isUnlisted := changes[prefix+key]; isUnlisted {
			vanished = append(vanished, row)
		}
		if len(q.Keys) == 0 { // the provider may be restoring the inbox
			delete(changes, prefix+key)
		}
	}
	for i, age := range findRenumbered(vanished, q.SizesBytes, result.Ages) {
		result.Ages[i] = age
		changes[prefix+q.Keys[i].String()] = oldRow(q.SizesBytes[i], age)
	}
	return nil
}

// findRenumbered returns the ages of old messages that are listed under new UIDs, by their index. Their content was never
// read, so the sizes must show that: most of those in the vanished rows have to be back. A listing begins with the oldest.
func findRenumbered(vanished [][]byte, sizesBytes []int64, ages []byte) map[int]byte {
	missing := map[string]int{}
	for _, row := range vanished {
		missing[string(row)]++
	}

	found := map[int]byte{}
	for i, sizeBytes := range sizesBytes {
		for _, age := range []byte{oldMail, skippedMail} {
			row := string(oldRow(sizeBytes, age))
			if ages[i] == newMail && missing[row] > 0 {
				missing[row]--
				found[i] = age
			}
		}
	}
	if 2*len(found) <= len(vanished) {
		return nil
	}
	return found
}

// sendOldListing gives the home the listing of the account's test, or else that of this run.
func (r *run) sendOldListing(ctx context.Context, current matchQuery) error {
	listing := oldListing{matchQuery: current}
	if tested := r.testedListing(r.account); tested != nil {
		listing = *tested
	}
	_, err := oldCall.Local(r.serveOld).Do(ctx, r.h.Offices, r.to.Home, listing)
	return err
}

// markIfOld completes the envelope of old mail. The date finds what the listing has missed: Gmail's POP3 lists only a few
// hundred messages at a time, and any provider may renumber them.
func (r *run) markIfOld(env *transport.Envelope, listed imapfetch.InboxMessage, text *retrieved) {
	received := cmp.Or(listed.ReceivedUnix, text.receivedUnix())
	added := time.UnixMilli(r.Since)
	precedesAdding := r.Since != 0 && received > 0 && received < added.Add(-maxClockSkew).Unix()
	if r.messages[listed.UID].age == newMail && !precedesAdding {
		return
	}

	now := r.h.Now().Unix()
	env.ReceivedUnix = cmp.Or(received, unixOf(text.field("Date")))
	if env.ReceivedUnix <= 0 || env.ReceivedUnix > now {
		env.ReceivedUnix = now
	}
	env.IsRead = listed.IsRead || bytes.Contains(text.field("Status"), []byte("R"))
}
