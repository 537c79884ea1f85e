package sharing

import (
	"context"
	"io"
	"net"
	"net/http"

	"posthouse/appliance/core/api"
	"posthouse/mesh"
)

// These are the URL paths at which an office serves shared mailboxes and shared folders to other
// offices, on behalf of their mail clients. The HTTP connection is upgraded to an IMAP session in
// which the requesting user is already authenticated.
const (
	// MailboxPath is the URL path at which another office opens a whole shared mailbox.
	MailboxPath = "/offices/shared-mailbox/"
	// FoldersPath is the URL path at which another office opens only the folders that a mailbox's
	// owner shares with the user.
	FoldersPath = "/offices/shared-folders/"
)

const protocol = "imap"

// Dial opens an IMAP session in a mailbox at another office. The path is MailboxPath for the whole
// mailbox, or FoldersPath for its shared folders. The roundTripper must connect to the mailbox's
// home office and identify the user.
func Dial(ctx context.Context, roundTripper http.RoundTripper, path string, mailbox mesh.MailboxID) (io.ReadWriteCloser, error) {
	return api.Upgrade(ctx, roundTripper, path+mailbox.String(), protocol)
}

// Handler returns the HTTP handler that accepts the IMAP sessions that other offices open at path
// with Dial. For each request, it calls serve with the user in the context. To accept the session,
// serve returns a function that takes over the connection; to reject it, serve returns an error.
func Handler(path string, serve func(ctx context.Context, mailbox mesh.MailboxID) (func(net.Conn), error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, err := mesh.ParseID(r.URL.Path[len(path):])
		if err != nil || r.Header.Get("Upgrade") != protocol { // 1.6 probes FoldersPath, and takes status 404 for an old office
			http.Error(w, "bad request", http.StatusBadRequest)
			return
		}
		session, err := serve(r.Context(), mesh.MailboxID(id))
		if err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		if c, err := api.AcceptUpgrade(w, protocol); err == nil {
			session(c)
		}
	})
}
