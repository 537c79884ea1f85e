package access

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"posthouse/mailstore"
	"posthouse/mesh"
	"posthouse/mesh/peerjson"
)

// Client implements Mail for a mailbox hosted at another office.
type Client struct {
	office, base string
	http         *http.Client
	// onWrite, if not nil, is called with the result of each request that may have changed the mailbox.
	onWrite func(error)
}

// NewClient returns a client for a mailbox at another office, which serves a Handler at path. The
// transport rt must connect to that office and identify the user to it.
func NewClient(office, path string, id mesh.MailboxID, rt http.RoundTripper) *Client {
	return &Client{office: office, base: "http://node" + path + id.String() + "/", http: &http.Client{Transport: rt}}
}

// officeError is an error with its own user-facing message.
type officeError struct {
	text string
	err  error
}

// Error returns the user-facing message followed by the underlying error.
func (e *officeError) Error() string { return e.text + " " + e.err.Error() }

// Unwrap returns the underlying error.
func (e *officeError) Unwrap() error { return e.err }

// do sends a request. It converts an error response to an error.
func (c *Client) do(r *http.Request) (*http.Response, error) {
	resp, err := c.http.Do(r)
	if err != nil {
		if ctx := r.Context(); ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		return nil, &officeError{"The mailbox is hosted at " + c.office + ", which is not responding.", err}
	}
	if resp.StatusCode < 300 {
		return resp, nil
	}
	defer resp.Body.Close()
	var x errorResponse
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxErrorBytes)).Decode(&x); err != nil || x.Code == codeUnsupported {
		return nil, &officeError{"The office " + c.office + " runs an older version and must be updated first.",
			fmt.Errorf("%w: %s", errUnsupported, resp.Status)}
	}
	for _, e := range knownErrors {
		if e.code == x.Code {
			return nil, fmt.Errorf("%s: %w", c.office, e.err)
		}
	}
	if x.Code == "" {
		return nil, fmt.Errorf("%s: %s", c.office, x.Text)
	}
	return nil, &officeError{x.Text, errors.New(x.Code)}
}

// post sends a request whose body is JSON.
func (c *Client) post(ctx context.Context, path string, q any) (*http.Response, error) {
	b, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, c.base+path, bytes.NewReader(b))
	if err != nil {
		return nil, err
	}
	return c.do(r)
}

// write is call for a request that changes the mailbox.
func (q rpc[Q, R]) write(ctx context.Context, c *Client, x Q) (R, error) {
	out, err := q.call(ctx, c, x)
	c.wrote(err)
	return out, err
}

func (c *Client) wrote(err error) {
	if c.onWrite != nil {
		c.onWrite(err)
	}
}

// call sends a request and decodes the response.
func (q rpc[Q, R]) call(ctx context.Context, c *Client, x Q) (out R, err error) {
	resp, err := c.post(ctx, q.path, x)
	if err != nil {
		return out, err
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(peerjson.NewReader(resp.Body, &out)).Decode(&out); err != nil {
		return out, fmt.Errorf("read response from %s: %w", c.office, err)
	}
	return out, nil
}

// urlWithQuery returns the URL of a request whose parameters are in the query string.
func (c *Client) urlWithQuery(path string, q any) (string, error) {
	b, err := json.Marshal(q)
	return c.base + path + "?q=" + url.QueryEscape(string(b)), err
}

// Folders lists the folders. See Mail.Folders.
func (c *Client) Folders(ctx context.Context) ([]Folder, error) {
	return rpcFolders.call(ctx, c, none{})
}

// CreateFolder creates a folder and any missing parents. See Mail.CreateFolder.
func (c *Client) CreateFolder(ctx context.Context, name string) error {
	_, err := rpcCreateFolder.write(ctx, c, nameRequest{name})
	return err
}

// RenameFolder renames a folder and its subfolders. See Mail.RenameFolder.
func (c *Client) RenameFolder(ctx context.Context, from, to string) error {
	_, err := rpcRenameFolder.write(ctx, c, renameRequest{from, to})
	return err
}

// DeleteFolder deletes a folder and its messages. See Mail.DeleteFolder.
func (c *Client) DeleteFolder(ctx context.Context, name string) error {
	_, err := rpcDeleteFolder.write(ctx, c, nameRequest{name})
	return err
}

// Search returns the messages that match q, in q.Order. See Mail.Search.
func (c *Client) Search(ctx context.Context, folder string, q Query, skip, limit int) (Page, error) {
	return rpcSearch.call(ctx, c, searchRequest{folder, q, skip, limit})
}

// SearchIDs returns the IDs, folders and flags of the messages that match q. See Mail.SearchIDs.
func (c *Client) SearchIDs(ctx context.Context, folder string, q Query, limit int) ([]Entry, error) {
	return rpcSearchIDs.call(ctx, c, searchRequest{Folder: folder, Query: q, Limit: limit})
}

// Locate finds the messages that refs refer to. See Mail.Locate.
func (c *Client) Locate(ctx context.Context, refs []Ref) ([][]Entry, error) {
	found, err := rpcLocate.call(ctx, c, refs)
	if err == nil && len(found) != len(refs) {
		return nil, fmt.Errorf("%s located %d messages instead of %d", c.office, len(found), len(refs))
	}
	return found, err
}

// Conversation fetches a message's thread. See Mail.Conversation.
func (c *Client) Conversation(ctx context.Context, id ID) ([]Message, error) {
	return rpcConversation.call(ctx, c, id)
}

// ConversationSummaries fetches a summary of each message's thread. See Mail.ConversationSummaries.
func (c *Client) ConversationSummaries(ctx context.Context, ids []ID) ([]ConversationSummary, error) {
	return rpcSummaries.call(ctx, c, ids)
}

// Messages returns the given messages without their Header and Body fields. See Mail.Messages.
func (c *Client) Messages(ctx context.Context, ids []ID) ([]Message, error) {
	return rpcMessages.call(ctx, c, ids)
}

// Message returns a message with its header and MIME structure. See Mail.Message.
func (c *Client) Message(ctx context.Context, id ID) (*Message, error) {
	return rpcMessage.call(ctx, c, id)
}

// SetFlags sets, adds or removes flags. See Mail.SetFlags.
func (c *Client) SetFlags(ctx context.Context, ids []ID, op mailstore.FlagOp, flags ...mailstore.Flag) error {
	_, err := rpcSetFlags.write(ctx, c, flagsRequest{ids, op, flags})
	return err
}

// Move moves messages to a folder and returns their new IDs. See Mail.Move.
func (c *Client) Move(ctx context.Context, ids []ID, to string) ([]ID, error) {
	return rpcMove.write(ctx, c, transferRequest{ids, to})
}

// Copy copies messages to a folder and returns the IDs of the copies. See Mail.Copy.
func (c *Client) Copy(ctx context.Context, ids []ID, to string) ([]ID, error) {
	return rpcCopy.write(ctx, c, transferRequest{ids, to})
}

// Delete expunges messages. See Mail.Delete.
func (c *Client) Delete(ctx context.Context, ids []ID) error {
	_, err := rpcDelete.write(ctx, c, ids)
	return err
}

// Changes returns the changes in a folder since a mod-sequence. See Mail.Changes.
func (c *Client) Changes(ctx context.Context, folder string, since mailstore.ModSeq) (Changes, error) {
	return rpcChanges.call(ctx, c, changesRequest{folder, since})
}

// Wait blocks until the mailbox has changed since the call that returned seen, and returns the
// value to pass to the next call. See Mail.Wait.
func (c *Client) Wait(ctx context.Context, seen uint64) (uint64, error) {
	for {
		resp, err := rpcWait.call(ctx, c, mailboxState{seen})
		if err != nil || resp.State != seen {
			return resp.State, err
		}
	}
}

// Add appends a message to a folder. See Mail.Add.
func (c *Client) Add(ctx context.Context, folder string, m NewMessage) (ID, error) {
	if folder == "" {
		return ID{}, mailstore.ErrNoFolder
	}
	return c.add(ctx, m, addRequest{Folder: folder})
}

// SaveDraft stores a draft, replacing its previous version. See Mail.SaveDraft.
func (c *Client) SaveDraft(ctx context.Context, m NewMessage, replaces ID) (ID, error) {
	return c.add(ctx, m, addRequest{Replaces: replaces})
}

func (c *Client) add(ctx context.Context, m NewMessage, q addRequest) (id ID, err error) {
	q.Flags, q.Received = m.Flags, m.Received
	err = c.upload(ctx, q, m.Content, m.Size, &id)
	return id, err
}

// upload sends an add request with a body of the given size, or 0 if that is unknown, and decodes the response into out.
func (c *Client) upload(ctx context.Context, q addRequest, body io.Reader, size int64, out any) error {
	to, err := c.urlWithQuery(pathAdd, q)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, to, struct{ io.Reader }{body})
	if err != nil {
		return err
	}
	if r.ContentLength = size; size == 0 {
		r.ContentLength = -1
	}
	resp, err := c.do(r)
	if c.wrote(err); err != nil {
		return err
	}
	defer resp.Body.Close()
	return json.NewDecoder(peerjson.NewReader(resp.Body, out)).Decode(out)
}

// Text returns the body of a text part as UTF-8. See Mail.Text.
func (c *Client) Text(ctx context.Context, id ID, number string) (io.ReadCloser, error) {
	resp, err := c.get(ctx, pathText, partRequest{id, number}, 0)
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

// get requests a body, starting at a byte offset.
func (c *Client) get(ctx context.Context, path string, q partRequest, from int64) (*http.Response, error) {
	at, err := c.urlWithQuery(path, q)
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, at, nil)
	if err != nil {
		return nil, err
	}
	if from > 0 {
		r.Header.Set("Range", fmt.Sprintf("bytes=%d-", from))
	}
	return c.do(r)
}

// Open returns the decoded body of a message part. See Mail.Open.
func (c *Client) Open(ctx context.Context, id ID, number string) (io.ReadSeekCloser, error) {
	q := partRequest{id, number}
	resp, err := c.get(ctx, pathPart, q, 0)
	if err != nil {
		return nil, err
	}
	return &remotePart{ctx: ctx, c: c, q: q, size: resp.ContentLength, r: resp.Body}, nil
}

// remotePart reads a message part from another office, with seeking.
type remotePart struct {
	ctx  context.Context // of Open
	c    *Client
	q    partRequest
	size int64
	head []byte // the start of the part, if it was prefetched
	at   int64
	r    io.ReadCloser // reads from the offset next; may be nil
	next int64
}

// Read implements io.Reader. After a seek, it requests the part again from the new offset.
func (x *remotePart) Read(b []byte) (int, error) {
	if x.at >= x.size {
		return 0, io.EOF
	}
	if x.at < int64(len(x.head)) {
		n := copy(b, x.head[x.at:])
		x.at += int64(n)
		return n, nil
	}
	if x.r != nil && x.next != x.at {
		x.r.Close()
		x.r = nil
	}
	if x.r == nil {
		resp, err := x.c.get(x.ctx, pathPart, x.q, x.at)
		if err != nil {
			return 0, err
		}
		x.r = resp.Body
	}
	n, err := x.r.Read(b)
	x.at += int64(n)
	x.next = x.at
	return n, err
}

// Seek implements io.Seeker. It sends no request until the next Read.
func (x *remotePart) Seek(offset int64, whence int) (int64, error) {
	switch whence {
	case io.SeekCurrent:
		offset += x.at
	case io.SeekEnd:
		offset += x.size
	}
	if offset < 0 {
		return 0, errSeek
	}
	x.at = offset
	return offset, nil
}

// Close closes the current response from the other office, if there is one.
func (x *remotePart) Close() error {
	if x.r == nil {
		return nil
	}
	return x.r.Close()
}
