package mailstore

import (
	mathbits "math/bits"
	"slices"

	"posthouse/mesh"
)

// OnKeywords adds a function that is called with the keywords that are being set on a message. f must not block, use the
// store or keep the slice. OnKeywords must be called before the journal is started.
func (s *Store) OnKeywords(f func(m mesh.MailboxID, keywords []string)) {
	s.onKeywords = append(s.onKeywords, f)
}

// OnOmittedKeyword sets the function that is called for each keyword that a message does not get because it has MaxKeywords.
// keyword is "" if a recovered message's is no longer known. A replay of the log does not call it.
// The rules of OnKeywords apply.
func (s *Store) OnOmittedKeyword(f func(m mesh.MailboxID, folder string, use SpecialUse, keyword string)) {
	s.onOmitted = f
}

// reportOmitted calls the function of OnOmittedKeyword. mb.mu is held.
func (f *Folder) reportOmitted(keyword string) {
	if notify := f.mb.s.onOmitted; notify != nil {
		notify(f.mb.id, f.name, f.use, keyword)
	}
}

// Keywords returns all keywords that messages in the folder have, and possibly some that they no
// longer have. Of those beyond MaxKeywords, it knows the latest 256. It loads no messages.
func (f *Folder) Keywords() []string {
	f.mb.mu.Lock()
	defer f.mb.mu.Unlock()
	return slices.Clone(f.keywords.with(f.excessNames))
}

// countKeywords adds a message's keywords to keywordUses, or subtracts them.
func (f *Folder) countKeywords(flags bits, by int) {
	for b := uint64(flags >> systemBits); b != 0; b &= b - 1 {
		f.keywordUses[mathbits.TrailingZeros64(b)] += uint32(by)
	}
}

// usedKeywords returns the bits of the keywords that are in use: all of them if f is not loaded.
func (f *Folder) usedKeywords() (used bits) {
	for i := range f.keywords {
		if !f.loaded || f.keywordUses[i] > 0 {
			used |= 1 << (systemBits + i)
		}
	}
	return used
}

// with returns t extended by the words that it lacks, regardless of MaxKeywords.
func (t keywordTable) with(words []string) keywordTable {
	t = slices.Clip(t)
	for _, w := range words {
		if _, ok := t.find(w); !ok {
			t = append(t, w)
		}
	}
	return t
}

// loadIfKeywordsOverflow loads the folder if the words fit only by replacing unused keywords. The
// result of a record therefore does not depend on which folders are in memory. mb.mu is held, but
// is released during a load.
func (f *Folder) loadIfKeywordsOverflow(words []string) error {
	if len(f.keywords.with(words)) <= MaxKeywords {
		return nil
	}
	f.used.Store(f.mb.s.tick.Add(1))
	return f.load()
}

// lockForKeywords takes mb.mu, unless it fails, in preparation for checkKeywords.
func (f *Folder) lockForKeywords(words []string) error {
	if err := f.lock(); err != nil || len(words) == 0 || len(f.keywords.with(words)) <= MaxKeywords {
		return err
	}
	f.mb.mu.Unlock()
	return f.lockLoaded()
}

// checkKeywords returns ErrTooMany if the words do not fit together with the keywords in use. A word that is in the folder as
// excess always fits, and one that a pending record displaces becomes excess. Only a loaded folder is checked. mb.mu is held.
func (f *Folder) checkKeywords(words []string) error {
	used := keywordTable(f.keywords.words(f.usedKeywords()))
	if f.loaded && len(used.with(f.excessNames.without(words))) > MaxKeywords {
		return ErrTooMany
	}
	return nil
}

// addKeywords returns the bits of the words and adds new ones to the table. In a full table, a new
// keyword replaces one that no message has; if there is none, it gets no bit; see represent. Only Apply calls it.
func (f *Folder) addKeywords(words []string) bits {
	if len(words) == 0 {
		return 0
	}
	for _, notify := range f.mb.s.onKeywords {
		notify(f.mb.id, words)
	}
	result := f.keywords.known(words)
	for _, w := range words {
		if _, ok := f.keywords.find(w); ok {
			continue
		}
		i := len(f.keywords)
		if i < MaxKeywords {
			f.keywords = append(f.keywords, w)
		} else if i = mathbits.TrailingZeros64(^uint64((f.usedKeywords() | result) >> systemBits)); i < MaxKeywords {
			f.keywords[i], f.sets = w, nil
		} else {
			continue
		}
		result |= 1 << (systemBits + i)
	}
	return result
}
