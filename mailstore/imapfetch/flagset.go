package imapfetch

import (
	"slices"
	"strings"

	"posthouse/mailstore"
	"posthouse/mailstore/labels"
	"posthouse/mailstore/mime"
)

// flagSet is a set of flags, as an index into a flagTable. The zero value is the empty set.
type flagSet uint32

// flagTable stores each set of flags once. Most mailboxes have only a few.
type flagTable struct {
	texts []string // sorted and separated by spaces
	sets  map[string]flagSet
}

const (
	// maxFlags is the number of flags that are kept of a message. A folder could not hold more.
	maxFlags = mailstore.MaxKeywords + 5
	// maxFlagSets bounds the memory that a server can use up by inventing keywords. Further sets keep only their system flags.
	maxFlagSets = 10_000
)

func newFlagTable() flagTable { return flagTable{texts: []string{""}, sets: map[string]flagSet{"": 0}} }

// intern returns the set of those flags that a mailbox can store, and the keywords that it cannot.
func (t *flagTable) intern(flags []string) (set flagSet, refused []string) {
	kept := make([]string, 0, 8)
	for _, f := range flags {
		switch system := systemFlag(f); {
		case system != "":
			kept = append(kept, string(system))
		case strings.HasPrefix(f, `\`): // such as \Recent
		case !isAtom(f) || len(f) > mailstore.MaxKeyword || len(kept) >= maxFlags:
			refused = append(refused, f)
		default:
			kept = append(kept, f)
		}
	}
	slices.Sort(kept)
	kept = slices.Compact(kept)
	if set, ok := t.sets[strings.Join(kept, " ")]; ok {
		return set, refused
	}
	if len(t.texts) >= maxFlagSets {
		kept = slices.DeleteFunc(kept, func(f string) bool {
			if f[0] != '\\' {
				refused = append(refused, f)
			}
			return f[0] != '\\'
		})
	}
	text := strings.Clone(strings.Join(kept, " "))
	if _, ok := t.sets[text]; !ok {
		t.sets[text], t.texts = flagSet(len(t.texts)), append(t.texts, text)
	}
	return t.sets[text], refused
}

// of returns the set of some local flags.
func (t *flagTable) of(flags []mailstore.Flag) flagSet {
	names := make([]string, len(flags))
	for i, f := range flags {
		names[i] = string(f)
	}
	set, _ := t.intern(names)
	return set
}

// list returns the flags of a set in a new slice.
func (t *flagTable) list(set flagSet) (flags []mailstore.Flag) {
	for f := range strings.FieldsSeq(t.texts[set]) {
		flags = append(flags, mailstore.Flag(f))
	}
	return flags
}

// without returns the flags that are not among the others. It reuses the slice.
func without(flags []mailstore.Flag, others ...mailstore.Flag) []mailstore.Flag {
	return slices.DeleteFunc(flags, func(f mailstore.Flag) bool {
		return slices.ContainsFunc(others, func(o mailstore.Flag) bool { return strings.EqualFold(string(f), string(o)) })
	})
}

// systemFlag returns the usual spelling of a system flag that mailboxes store, or "".
func systemFlag(f string) mailstore.Flag {
	for _, s := range [...]mailstore.Flag{mailstore.Seen, mailstore.Answered, mailstore.Flagged, mailstore.Deleted, mailstore.Draft} {
		if strings.EqualFold(f, string(s)) {
			return s
		}
	}
	return ""
}

// isAtom reports whether mail clients can read a keyword (RFC 3501 section 9).
func isAtom(f string) bool {
	return f != "" && !strings.ContainsFunc(f, func(r rune) bool { return r <= ' ' || r >= 0x7f || strings.ContainsRune(`(){%*"\]`, r) })
}

// withoutCategories returns a local message's flags except those that came from its header, which the source never lists.
func withoutCategories(f *mailstore.Folder, info mailstore.Info) []mailstore.Flag {
	if !slices.ContainsFunc(info.Flags, labels.IsUsable) {
		return info.Flags
	}

	system, _ := splitKeywords(info.Flags) // if the header is unreadable, any keyword may be a category
	m, err := f.Message(info.UID)
	if err != nil {
		return system
	}
	body, err := m.Body.Open()
	if err != nil {
		return system
	}
	defer body.Close()

	header, _, err := mime.ReadHeader(body, m.Body.Size())
	if err != nil {
		return system
	}
	return without(slices.Clone(info.Flags), labels.Categories(header)...)
}
