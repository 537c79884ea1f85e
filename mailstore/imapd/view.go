package imapd

import (
	"cmp"
	"maps"
	"slices"

	"posthouse/mailstore"
)

// view is what a client has been told about its selected folder: the messages and their sequence
// numbers. It changes only together with a response, so both sides always count alike. It follows
// the folder by ModSeq, and keeps changes until they can be reported.
type view struct {
	folder   *mailstore.Folder
	readOnly bool
	unwatch  func() // or nil

	uids     []mailstore.UID // sequence number i+1 is uids[i]
	last     mailstore.ModSeq
	uidNext  mailstore.UID    // at last
	keywords []mailstore.Flag // those in the last FLAGS response, sorted
	grown    bool             // new messages were reported since the last IDLE

	nextIndex int // the index after the last result of number

	// Pending changes.
	gone       []mailstore.UID  // expunged; ascending, all in uids
	beforeGone mailstore.ModSeq // a mod-sequence below that of every expunge in gone
	fresh      []mailstore.UID  // new; ascending, all above uids
	flags      map[mailstore.UID]mailstore.Info

	// The session's own changes, which pull skips: those of single messages, and the ModSeqs of a STORE.
	known             map[mailstore.UID]mailstore.ModSeq
	firstOwn, lastOwn mailstore.ModSeq
}

// opened is a view with the folder's state at the time of SELECT.
type opened struct {
	*view
	status      mailstore.Status
	messages    []mailstore.Info
	firstUnseen uint32
}

func openView(f *mailstore.Folder, readOnly bool) (opened, error) {
	st, infos, err := f.List()
	if err != nil {
		return opened{}, err
	}
	v := &view{folder: f, readOnly: readOnly, uids: make([]mailstore.UID, len(infos)), last: st.HighestModSeq, uidNext: st.UIDNext,
		known: map[mailstore.UID]mailstore.ModSeq{}, flags: map[mailstore.UID]mailstore.Info{}}
	o := opened{view: v, status: st, messages: infos}
	for i := range infos {
		m := &infos[i]
		v.uids[i] = m.UID
		v.addKeywords(m.Flags)
		if o.firstUnseen == 0 && !slices.Contains(m.Flags, mailstore.Seen) {
			o.firstUnseen = uint32(i + 1)
		}
	}
	return o, nil
}

func (v *view) close() {
	if v.unwatch != nil {
		v.unwatch()
	}
}

// addKeywords adds a message's keywords to v.keywords, and reports whether one of them was new.
func (v *view) addKeywords(flags []mailstore.Flag) (isNew bool) {
	for _, f := range flags {
		if isSystemFlag(f) {
			continue
		}
		if i, ok := slices.BinarySearch(v.keywords, f); !ok {
			v.keywords, isNew = slices.Insert(v.keywords, i, f), true
		}
	}
	return isNew
}

// synchronizedUpTo returns the highest mod-sequence from which the client can resynchronize without
// missing an expunge (RFC 7162 section 3.2).
func (v *view) synchronizedUpTo() mailstore.ModSeq {
	if len(v.gone) > 0 {
		return v.beforeGone
	}
	return v.last
}

// missing returns the UIDs that have been used, but are neither in the view nor about to enter it.
func (v *view) missing() (gaps []mailstore.UIDRange) {
	next := mailstore.UID(1)
	for _, uids := range [...][]mailstore.UID{v.uids, v.fresh, {v.uidNext}} {
		for _, uid := range uids {
			if uid > next {
				gaps = append(gaps, mailstore.UIDRange{First: next, Last: uid - 1})
			}
			next = uid + 1
		}
	}
	return gaps
}

// number returns the sequence number of a UID.
func (v *view) number(uid mailstore.UID) (uint32, bool) {
	i, ok := v.nextIndex, true // most callers go through the folder in order
	if i >= len(v.uids) || v.uids[i] != uid {
		i, ok = slices.BinarySearch(v.uids, uid)
	}
	v.nextIndex = i + 1
	return uint32(i + 1), ok
}

// at returns the UIDs at these indexes.
func (v *view) at(places []int) []mailstore.UID {
	out := make([]mailstore.UID, len(places))
	for i, p := range places {
		out[i] = v.uids[p]
	}
	return out
}

// markReported records that the current command reports this state of a message, or that the client
// asked for no report.
func (v *view) markReported(m *mailstore.Info) {
	if w, ok := v.flags[m.UID]; ok && w.ModSeq <= m.ModSeq {
		delete(v.flags, m.UID)
	}
	v.known[m.UID] = m.ModSeq
}

// skipOwn keeps pull from reporting the session's own change, which has the ModSeqs first to last,
// or 0 if it had no effect. pull must be called before the next one.
func (v *view) skipOwn(first, last mailstore.ModSeq) {
	if first == v.last+1 { // nothing else has happened, so there is nothing to read
		v.last = last
	}
	v.firstOwn, v.lastOwn = first, last
}

// refreshPending makes the current flags of these messages pending, and updates those that already are.
func (v *view) refreshPending(uids []mailstore.UID) error {
	if uids = slices.AppendSeq(uids, maps.Keys(v.flags)); len(uids) == 0 {
		return nil
	}
	infos, err := v.folder.Infos(uids)
	for _, m := range infos {
		v.flags[m.UID] = m
	}
	return err
}

// pull adds the folder's changes to the pending lists.
func (v *view) pull() error {
	if st, err := v.folder.Status(); err != nil || st.HighestModSeq == v.last {
		return err // an idle session does not load the folder
	}
	ch, err := v.folder.ChangesSince(v.last)
	if err != nil {
		return err
	}
	if len(v.gone) == 0 {
		v.beforeGone = v.last
	}
	v.last, v.uidNext = ch.Status.HighestModSeq, ch.Status.UIDNext
	if ch.Forgotten {
		if err := v.compare(&ch); err != nil {
			return err
		}
	}
	newest := mailstore.UID(0)
	if n := len(v.uids); n > 0 {
		newest = v.uids[n-1]
	}
	added := false
	for _, uid := range ch.Expunged {
		delete(v.flags, uid)
		if uid > newest {
			if i, ok := slices.BinarySearch(v.fresh, uid); ok {
				v.fresh = slices.Delete(v.fresh, i, i+1)
			}
		} else if _, ok := v.number(uid); ok {
			v.gone = append(v.gone, uid)
			added = true
		}
	}
	if added {
		slices.Sort(v.gone)
		v.gone = slices.Compact(v.gone)
	}
	for _, m := range ch.Changed {
		if m.UID > newest {
			if i, ok := slices.BinarySearch(v.fresh, m.UID); !ok {
				v.fresh = slices.Insert(v.fresh, i, m.UID)
			}
		} else if v.firstOwn <= m.ModSeq && m.ModSeq <= v.lastOwn {
			continue
		} else if _, ok := v.number(m.UID); ok && v.known[m.UID] != m.ModSeq {
			v.flags[m.UID] = m
		}
	}
	clear(v.known)
	return nil
}

// compare finds the expunged messages when the store no longer knows them.
func (v *view) compare(ch *mailstore.Changes) error {
	_, infos, err := v.folder.List()
	if err != nil {
		return err
	}
	there := func(uid mailstore.UID) bool {
		_, ok := slices.BinarySearchFunc(infos, uid, func(m mailstore.Info, u mailstore.UID) int {
			return cmp.Compare(m.UID, u)
		})
		return ok
	}
	ch.Expunged = nil
	for _, uids := range [...][]mailstore.UID{v.uids, v.fresh} {
		for _, uid := range uids {
			if !there(uid) {
				ch.Expunged = append(ch.Expunged, uid)
			}
		}
	}
	return nil
}
