package imapd

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/emersion/go-imap/v2"

	"posthouse/mailstore"
)

const (
	maxPattern  = 1 << 10 // bytes of a LIST pattern
	maxPatterns = 100     // of one LIST
)

// listOptions holds the options of LIST (RFC 5258), or what LSUB amounts to.
type listOptions struct {
	imap.ListOptions
	isLsub       bool
	statusItems  []string // RETURN (STATUS …), RFC 5819
	returnRights bool     // RETURN (MYRIGHTS), RFC 8440
}

func (p *parser) listSelection(opt *listOptions) {
	p.list(func() {
		switch strings.ToUpper(p.astring()) {
		case "SUBSCRIBED":
			opt.SelectSubscribed = true
		case "RECURSIVEMATCH":
			opt.SelectRecursiveMatch = true
		case "SPECIAL-USE":
			opt.SelectSpecialUse = true
		case "REMOTE":
		default:
			p.expected("a selection option")
		}
	})
	if opt.SelectRecursiveMatch && !opt.SelectSubscribed { // RFC 5258 section 3.1
		p.expected("SUBSCRIBED with RECURSIVEMATCH")
	}
}

func (p *parser) listReturn(opt *listOptions) {
	if !p.acceptWord("RETURN") {
		p.expected("RETURN")
	}
	p.space()
	p.list(func() {
		switch p.word() {
		case "SUBSCRIBED":
			opt.ReturnSubscribed = true
		case "STATUS":
			p.space()
			opt.statusItems = p.statusItems()
		case "MYRIGHTS":
			opt.returnRights = true
		case "CHILDREN", "SPECIAL-USE": // always returned
		default:
			p.expected("a return option")
		}
	})
}

// listPattern reads a pattern or a reference. One that is not valid modified UTF-7, such as "R&*",
// is taken as it is.
func (p *parser) listPattern() string {
	raw := p.stringOr(func(c byte) bool { return c == '%' || c == '*' || isAStringChar(c) })
	if decoded, ok := decodeName(raw, p.utf8); ok {
		return decoded
	}
	return raw
}

// list implements LIST in all its forms (RFC 9051 section 6.3.9), and LSUB.
func (s *session) list(c *command) error {
	opt := &listOptions{isLsub: c.verb == "LSUB"}
	opt.SelectSubscribed = opt.isLsub
	if c.space(); !opt.isLsub && c.peek() == '(' {
		c.listSelection(opt)
		c.space()
	}
	ref := c.listPattern()
	var patterns []pattern
	addPattern := func() {
		switch p := c.listPattern(); {
		case len(ref)+len(p) > maxPattern:
			c.refuse(no(imap.ResponseCodeLimit, overLimit("Pattern too long", maxPattern, "bytes")))
		case len(patterns) == maxPatterns:
			c.refuse(no(imap.ResponseCodeLimit, overLimit("Too many patterns", maxPatterns, "per command")))
		case p != "":
			patterns = append(patterns, newPattern(ref, p))
		}
	}
	if c.space(); !opt.isLsub && c.peek() == '(' {
		c.nonEmptyList(addPattern)
	} else {
		addPattern()
	}
	if !opt.isLsub && c.more() {
		c.listReturn(opt)
	}
	if opt.returnRights && !s.hasACL() {
		c.expected("a return option")
	}
	if err := c.end(); err != nil {
		return err
	}
	if err := s.turnOn(extensions{condstore: slices.Contains(opt.statusItems, "HIGHESTMODSEQ")}); err != nil {
		return err
	}
	if len(patterns) == 0 { // the client asks for the delimiter
		return s.writeList(c.verb, &imap.ListData{Attrs: []imap.MailboxAttr{imap.MailboxAttrNoSelect}})
	}
	return s.listMatching(patterns, opt)
}

func (s *session) listMatching(ps []pattern, opt *listOptions) error {
	matches := func(name string) bool {
		for _, p := range ps {
			if p.match(name) {
				return true
			}
		}
		return false
	}
	folders, others := s.mb.Box.Folders(), map[string]sharedListing{}
	if slices.ContainsFunc(ps, pattern.mayBeShared) {
		folders, others = s.withShared(folders)
	}
	// The parents of subscribed folders, for RECURSIVEMATCH (RFC 5258 section 3.5) and for LSUB with "%"
	// (RFC 3501 section 6.3.9). A parent is true if it must be listed in place of a child that is not.
	above := map[string]bool{}
	if opt.SelectRecursiveMatch || opt.isLsub && strings.Contains(string(ps[0]), "%") {
		for _, f := range folders {
			if !f.Subscribed {
				continue
			}
			isUnlisted := !matches(f.Name)
			for i := strings.LastIndexByte(f.Name, '/'); i > 0; i = strings.LastIndexByte(f.Name[:i], '/') {
				above[f.Name[:i]] = above[f.Name[:i]] || isUnlisted
			}
		}
	}
	for _, f := range folders {
		replacesChild, parent := above[f.Name]
		delete(above, f.Name)
		switch {
		case !matches(f.Name),
			opt.SelectSubscribed && !f.Subscribed && !replacesChild,
			!opt.SelectSubscribed && f.NoSelect && !f.Children, // only subscribed
			opt.SelectSpecialUse && f.Use == "":
			continue
		}
		if err := s.writeListed(&f, parent, opt, others); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(above)) { // parents that are not folders
		if above[name] && matches(name) {
			if err := s.writeListed(&mailstore.FolderInfo{Name: name, NoSelect: true, Children: true}, true, opt, nil); err != nil {
				return err
			}
		}
	}
	return nil
}

// writeListed writes the responses for one folder. others has the shared folders by name.
func (s *session) writeListed(f *mailstore.FolderInfo, isParent bool, opt *listOptions, others map[string]sharedListing) error {
	d := &imap.ListData{Mailbox: f.Name}
	switch {
	case f.NoSelect && !f.Children && opt.SelectSubscribed && !opt.isLsub: // implies \Noselect (RFC 5258 section 3.4)
		d.Attrs = append(d.Attrs, imap.MailboxAttrNonExistent)
	case f.NoSelect || opt.isLsub && !f.Subscribed:
		d.Attrs = append(d.Attrs, imap.MailboxAttrNoSelect)
	}
	if f.Children {
		d.Attrs = append(d.Attrs, imap.MailboxAttrHasChildren)
	} else {
		d.Attrs = append(d.Attrs, imap.MailboxAttrHasNoChildren)
	}
	if f.Subscribed && (opt.ReturnSubscribed || opt.SelectSubscribed) && !opt.isLsub {
		d.Attrs = append(d.Attrs, imap.MailboxAttrSubscribed)
	}
	if f.Use != "" {
		d.Attrs = append(d.Attrs, imap.MailboxAttr(f.Use))
	}
	if isParent && opt.SelectRecursiveMatch {
		d.ChildInfo = &imap.ListDataChildInfo{Subscribed: true}
	}
	if opt.isLsub {
		return s.writeList("LSUB", d)
	}
	// A parent that is listed only because of its children gets no further responses (RFC 5819 section 2).
	if err := s.writeList("LIST", d); err != nil || opt.SelectSubscribed && !f.Subscribed {
		return err
	}
	shared, isShared := others[f.Name]
	if opt.statusItems != nil && !f.NoSelect {
		if err := s.writeListedStatus(f.Name, shared, opt.statusItems); err != nil {
			return err
		}
	}
	switch {
	case !opt.returnRights || f.NoSelect && !f.Children: // RFC 8440 section 3
		return nil
	case !isShared:
		return s.writeMyRights(f.Name, ownerRights)
	case shared.folder == nil:
		return s.writeMyRights(f.Name, rightLookup)
	}
	return s.writeMyRights(f.Name, shared.mailbox.rightsIn(shared.folder))
}

// writeListedStatus leaves out a folder that is gone or whose status is unknown (RFC 5819 section 2).
func (s *session) writeListedStatus(name string, shared sharedListing, items []string) error {
	if shared.folder != nil {
		if st, err := s.statusOf(shared.mailbox, shared.folder, items); err == nil && st.UIDValidity != 0 {
			return s.writeStatus(st, items)
		}
		return nil
	}
	st, err := s.ownStatus(name, items)
	if errors.Is(err, mailstore.ErrNoFolder) {
		return nil
	} else if err != nil {
		return err
	}
	return s.writeStatus(st, items)
}

// writeList writes a LIST or LSUB response.
func (s *session) writeList(verb string, d *imap.ListData) error {
	b := append(append(append(s.conn.begin(), "* "...), verb...), " ("...)
	for i, attr := range d.Attrs {
		if i > 0 {
			b = append(b, ' ')
		}
		b = append(b, attr...)
	}
	b = appendFolder(append(b, `) "/" `...), d.Mailbox, s.usesUTF8())
	if d.OldName != "" { // RFC 5465 section 5.4
		b = append(appendFolder(append(b, ` ("OLDNAME" (`...), d.OldName, s.usesUTF8()), "))"...)
	}
	if d.ChildInfo != nil {
		b = append(b, ` (CHILDINFO ("SUBSCRIBED"))`...)
	}
	return s.conn.endLine(b)
}

// namespace implements NAMESPACE (RFC 9051 section 6.3.10).
func (s *session) namespace(c *command) error {
	if err := c.end(); err != nil {
		return err
	}
	if len(s.sharedMailboxes()) == 0 {
		return s.conn.printf(`* NAMESPACE (("" "/")) NIL NIL`)
	}
	return s.conn.printf(`* NAMESPACE (("" "/")) NIL (("%s" "/"))`, sharedPrefix)
}

// pattern is a LIST pattern, joined with its reference. Matching costs at most
// the product of both lengths, whatever the wildcards.
type pattern string

func newPattern(ref, p string) pattern {
	if strings.HasPrefix(p, "/") {
		p = p[1:]
	} else if ref != "" {
		p = strings.TrimSuffix(ref, "/") + "/" + p
	}
	return pattern(folderName(p))
}

func (p pattern) match(name string) bool {
	at := make([]bool, len(name)+1) // at[i]: the part of p read so far matches name[:i]
	at[0] = true
	for i := range len(p) {
		switch c := p[i]; c {
		case '*', '%':
			for j := 1; j <= len(name); j++ {
				at[j] = at[j] || at[j-1] && (c == '*' || name[j-1] != '/')
			}
		default:
			for j := len(name); j > 0; j-- {
				at[j] = at[j-1] && name[j-1] == c
			}
			at[0] = false
		}
	}
	return at[len(name)]
}
