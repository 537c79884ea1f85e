package access

import (
	"time"

	"posthouse/mailstore"
)

// Offices access each other's mailboxes over HTTP, with one path for each method of Mail:
//
//	/offices/mail/MAILBOX/search
//
// A request is JSON, in the body or, if a message or part is the body, in the query parameter q. A
// response is JSON or a part, which supports ranges. An error response is JSON with a code and a
// user-facing message. An older office rejects unknown fields, so new fields are omitted when
// empty.

// URL paths at which an office serves a Handler.
const (
	// Path is the URL path for requests on behalf of users who may access a whole mailbox.
	Path = "/offices/mail/"
	// GrantedPath is the URL path for requests on behalf of users who may access only some folders of a
	// mailbox; see GrantedMailbox.
	GrantedPath = "/offices/granted-mail/"
)

const (
	// maxRequestBytes limits a request. 100,000 IDs take 2 MB.
	maxRequestBytes = 16 << 20
	// maxErrorBytes limits how much of an error response is read.
	maxErrorBytes = 64 << 10
	// waitLimit is how long an office holds a wait request before the client must repeat it, so that
	// the requests of vanished clients end.
	waitLimit = 5 * time.Minute
)

type errorResponse struct {
	Code string `json:"Word"`
	Text string `json:"Text"`
}

type (
	none        struct{}
	nameRequest struct {
		Name string `json:"Name"`
	}
	renameRequest struct {
		From string `json:"From"`
		To   string `json:"To"`
	}
	searchRequest struct {
		Folder string `json:"Folder"`
		Query  Query  `json:"Query"`
		Skip   int    `json:"Skip"`
		Limit  int    `json:"Most"`
	}
	flagsRequest struct {
		IDs   []ID             `json:"IDs"`
		Op    mailstore.FlagOp `json:"Op"`
		Flags []mailstore.Flag `json:"Flags"`
	}
	transferRequest struct {
		IDs []ID   `json:"IDs"`
		To  string `json:"To"`
	}
	partRequest struct {
		ID     ID     `json:"ID"`
		Number string `json:"Number"`
	}
	addRequest struct {
		Folder   string           `json:"Folder"` // "" to save a draft
		Replaces ID               `json:"Older"`
		Flags    []mailstore.Flag `json:"Flags"`
		Received time.Time        `json:"Received"`
		// IsStream says that the body holds any number of messages (see streamHeader), and the response their IDs.
		IsStream bool `json:"IsStream,omitempty"`
	}
	changesRequest struct {
		Folder string           `json:"Folder"`
		Since  mailstore.ModSeq `json:"Since"`
	}
	mailboxState struct {
		State uint64 `json:"State"`
	}
)

// rpc is a method of Mail with its request and response types.
type rpc[Q, R any] struct{ path string }

var (
	rpcFolders      = rpc[none, []Folder]{"folders"}
	rpcCreateFolder = rpc[nameRequest, none]{"create-folder"}
	rpcRenameFolder = rpc[renameRequest, none]{"rename-folder"}
	rpcDeleteFolder = rpc[nameRequest, none]{"delete-folder"}
	rpcSearch       = rpc[searchRequest, Page]{"search"}
	rpcSearchSorted = rpc[searchRequest, Page]{"search-sorted"} // 1.6 calls it for every order but NewestFirst
	rpcSearchIDs    = rpc[searchRequest, []Entry]{"search-ids"}
	rpcLocate       = rpc[[]Ref, [][]Entry]{"locate"}
	rpcConversation = rpc[ID, []Message]{"conversation"}
	rpcSummaries    = rpc[[]ID, []ConversationSummary]{"outlines"}
	rpcMessages     = rpc[[]ID, []Message]{"messages"}
	rpcMessage      = rpc[ID, *Message]{"message"}
	rpcSetFlags     = rpc[flagsRequest, none]{"set-flags"}
	rpcMove         = rpc[transferRequest, []ID]{"move"}
	rpcCopy         = rpc[transferRequest, []ID]{"copy"}
	rpcDelete       = rpc[[]ID, none]{"delete"}
	rpcChanges      = rpc[changesRequest, Changes]{"changes"}
	rpcWait         = rpc[mailboxState, mailboxState]{"wait"}
	rpcView         = rpc[viewRequest, snapshot]{"view"}
)

const (
	pathPart   = "part"
	pathText   = "text"
	pathAdd    = "add"
	pathExport = "export"
)
