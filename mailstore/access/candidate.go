package access

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/listing"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/mime/searchtext"
	"posthouse/mailstore/words"
	"posthouse/transport"
)

// candidate is the message being examined. Its parts are read on demand and at most once. A search
// reuses one candidate for its buffers.
type candidate struct {
	found    *words.Results // the word index's results; may be nil
	position int            // of the message in found
	folder   *mailstore.Folder
	info     *mailstore.Info
	msg      *mailstore.Message
	body     transport.BodyReader
	header   []byte // nil until it is read

	documents         *documentSearch // may be nil
	listing           *listing.Reader // of folder; may be nil
	searchesAllFields bool            // Query.Text covers every header field; needs listing

	block, buffer, plain, folded []byte
}

// begin switches to a message. The caller must call end afterward.
func (c *candidate) begin(f *mailstore.Folder, info *mailstore.Info) {
	c.folder, c.info, c.msg, c.body, c.header = f, info, nil, nil, nil
}

func (c *candidate) end() {
	if c.body != nil {
		c.body.Close()
	}
}

// match reports whether a message matches q. An expunged message does not.
func (c *candidate) match(ctx context.Context, q *query, f *mailstore.Folder, info *mailstore.Info) (bool, error) {
	if ctx.Err() != nil {
		return false, context.Cause(ctx)
	}
	c.begin(f, info)
	defer c.end()
	c.seek(f, info)
	ok, err := q.matches(c)
	if errors.Is(err, mailstore.ErrExpunged) {
		return false, nil
	}
	return ok, err
}

// seek finds a message in the results of the indexes.
func (c *candidate) seek(f *mailstore.Folder, info *mailstore.Info) {
	if c.found != nil {
		c.position = c.found.IndexOf(info.Record)
	}
	c.documents.seek(f, info)
}

// indexMatch returns the word index's answer for a key.
func (c *candidate) indexMatch(k key) words.Match {
	if c.found == nil || k.term < 0 {
		return words.MatchMaybe
	}
	return c.found.Match(k.term, c.position)
}

func (c *candidate) load() (err error) {
	if c.msg == nil {
		c.msg, err = c.folder.Message(c.info.UID)
	}
	return err
}

func (c *candidate) open() (err error) {
	if err = c.load(); err == nil && c.body == nil {
		c.body, err = c.msg.Body.Open()
	}
	return err
}

func (c *candidate) readHeader() (err error) {
	if c.header != nil {
		return nil
	}
	if err := c.open(); err != nil {
		return err
	}
	c.block, err = readHeader(c.block, c.msg.Structure.Root, c.body)
	c.header = c.block
	return err
}

func (c *candidate) sentDate() (time.Time, error) {
	if c.listing != nil && c.msg == nil {
		return c.listing.Date(c.info)
	}
	st, err := c.structure()
	if err != nil {
		return time.Time{}, err
	}
	return st.Envelope.Date, nil
}

// structure returns the message's structure, which is valid until the next call.
func (c *candidate) structure() (*mime.Structure, error) {
	if c.listing != nil && c.msg == nil {
		return c.listing.Structure(c.info)
	}
	if err := c.load(); err != nil {
		return nil, err
	}
	return c.msg.Structure, nil
}

// headerWith returns a header block that includes all fields of a name. It is valid until the next call.
func (c *candidate) headerWith(name string) ([]byte, error) {
	switch {
	case c.listing == nil || c.body != nil:
		err := c.readHeader()
		return c.header, err
	case listing.IsInShortHeader(name):
		return c.listing.ShortHeader(c.info)
	}
	return c.listing.Header(c.info)
}

// contains reports whether s contains the folded text.
func (c *candidate) contains(s string, folded []byte) bool {
	c.plain = append(c.plain[:0], s...)
	return c.plainContains(folded)
}

// plainContains reports whether c.plain contains the folded text.
func (c *candidate) plainContains(folded []byte) bool {
	c.folded = searchtext.AppendFolded(c.folded[:0], c.plain)
	return bytes.Contains(c.folded, folded)
}

// field searches a header field, using the stored envelope if it has the field.
func (c *candidate) field(k fieldKey) (bool, error) {
	if indexMatch := c.indexMatch(k.key); indexMatch == words.MatchNo || indexMatch == words.MatchYes && k.name == "subject" {
		return indexMatch == words.MatchYes, nil
	}
	if len(k.text) > 0 && (k.name == "subject" || slices.Contains(participantFields[:], k.name)) {
		switch st, err := c.structure(); {
		case err != nil:
			return false, err
		case st.Cut:
		case k.name == "subject":
			return c.contains(st.Envelope.Subject, k.text), nil
		default:
			return slices.ContainsFunc(*participantsIn(&st.Envelope, k.name), func(a mime.Address) bool {
				if k.isAddress {
					a.Name = ""
				}
				c.plain = searchtext.AppendAddress(c.plain[:0], &a)
				return c.plainContains(k.text) && (!k.isAddress || len(c.folded) == len(k.text))
			}), nil
		}
	}
	header, err := c.headerWith(k.name)
	if err != nil {
		return false, err
	}
	for f := range mime.Fields(header) {
		if f.Is(k.name) {
			if c.plain = mime.AppendText(c.plain[:0], f.Value); c.plainContains(k.text) {
				return true, nil
			}
		}
	}
	return false, nil
}

// anyFieldContains reports whether a field of a header, including its name, contains the folded text.
func (c *candidate) anyFieldContains(header, folded []byte) bool {
	c.plain = c.plain[:0]
	for f := range mime.Fields(header) {
		c.plain = append(mime.AppendText(append(append(c.plain, f.Name...), ": "...), f.Value), '\n')
	}
	return bytes.IndexByte(folded, '\n') < 0 && c.plainContains(folded) // a match lies within one field
}

// participantFields are the fields that Query.Participants searches.
var participantFields = [...]string{"from", "to", "cc", "bcc"}

// participantsIn returns the addresses in one of participantFields, or nil for any other field.
func participantsIn(e *mime.Envelope, field string) *[]mime.Address {
	switch field {
	case "from":
		return &e.From
	case "to":
		return &e.To
	case "cc":
		return &e.Cc
	case "bcc":
		return &e.Bcc
	}
	return nil
}

// participants searches the names and addresses of a message.
func (c *candidate) participants(k key) (bool, error) {
	if indexMatch := c.indexMatch(k); indexMatch != words.MatchMaybe {
		return indexMatch == words.MatchYes, nil
	}
	for _, name := range participantFields {
		if ok, err := c.field(fieldKey{name: name, key: key{k.text, -1}}); ok || err != nil {
			return ok, err
		}
	}
	return false, nil
}

// text searches the text parts and, optionally, the header.
func (c *candidate) text(k key, header bool) (bool, error) {
	if len(k.text) == 0 {
		return true, nil
	}
	switch indexMatch := c.indexMatch(k); {
	case indexMatch == words.MatchNo && header && c.searchesAllFields:
		block, err := c.listing.Header(c.info)
		return err == nil && c.anyFieldContains(block, k.text), err
	case indexMatch != words.MatchMaybe:
		return indexMatch == words.MatchYes, nil
	}
	return c.readText(k, header)
}

// readText is text for a message on which the word index has no answer.
func (c *candidate) readText(k key, header bool) (found bool, err error) {
	if err := c.open(); err != nil {
		return false, err
	}
	if header {
		if err := c.headerTexts(func(s string) bool { found = c.contains(s, k.text); return !found }); found || err != nil {
			return found, err
		}
		if c.searchesAllFields && c.anyFieldContains(c.header, k.text) {
			return true, nil
		}
	}
	_, err = searchtext.Body(c.body, c.msg.Structure.Root, func(r io.Reader) (bool, error) {
		found, err = c.streamContains(r, k.text)
		return !found, err
	})
	return found, err
}

// headerTexts calls f with each text of searchtext.Header, until f returns false.
func (c *candidate) headerTexts(f func(string) bool) error {
	if err := c.readHeader(); err != nil {
		return err
	}
	searchtext.Header(c.header, c.msg.Structure.Root, f)
	return nil
}
