package apitypes

import (
	"encoding/json"

	"posthouse/appliance/core/i18n/phrase"
)

// Error is the response of an operation that failed. It has a stable code for scripts, a message
// for users and the suggested next step.
type Error struct {
	Code string `json:"code"` // stable identifier, such as "mesh.no-master" or "user.unknown"
	// Text describes the problem in English. Its wording can change between versions.
	Text string `json:"text"`
	// Message is the format and arguments of Text. It is omitted if there are no arguments.
	Message *phrase.Message `json:"message,omitempty"`
	// NextStep suggests how to solve the problem.
	NextStep string `json:"next,omitempty"`
	// NextMessage is the format and arguments of NextStep. It is omitted if there are no arguments.
	NextMessage *phrase.Message `json:"next_message,omitempty"`
	// Kind determines the HTTP status and the exit code. It is not part of the JSON.
	Kind ErrorKind `json:"-"`
}

// ErrorKind classifies errors by what the caller can do about them: 1 (invalid request), 2
// (permission denied), 3 (not found), 4 (conflict), 5 (temporarily unavailable) or 6 (internal
// error).
type ErrorKind uint8

// The error kinds, each with its HTTP status and its exit code from sysexits.h.
const (
	Usage       ErrorKind = iota + 1 // the request is invalid (HTTP 400, exit code 64)
	Denied                           // the caller lacks permission (HTTP 403, exit code 77)
	NotFound                         // the user, office or message does not exist (HTTP 404, exit code 67)
	Conflict                         // the object already exists or is in the wrong state (HTTP 409, exit code 65)
	Unavailable                      // temporary failure; retry later (HTTP 503, exit code 75)
	Internal                         // unexpected failure (HTTP 500, exit code 70)
)

// HTTPStatus returns the HTTP status code for errors of this kind.
func (k ErrorKind) HTTPStatus() int { return [...]int{500, 400, 403, 404, 409, 503, 500}[k] }

// ExitCode returns the process exit code for errors of this kind.
func (k ErrorKind) ExitCode() int { return [...]int{70, 64, 77, 67, 65, 75, 70}[k] }

// Error returns the message, followed by the next step if there is one.
func (e *Error) Error() string {
	if e.NextStep != "" {
		return e.Text + " " + e.NextStep
	}
	return e.Text
}

// Errorf returns an Error with the given kind and code and a text formatted as by phrase.New.
func Errorf(kind ErrorKind, code, format string, args ...any) *Error {
	return Error{Kind: kind, Code: code}.WithText(format, args...)
}

// WithText returns a copy of e with the given text, formatted as by phrase.New.
func (e Error) WithText(format string, args ...any) *Error {
	e.Text, e.Message = phrase.New(format, args...).Fields()
	return &e
}

// WithNext returns a copy of e with the given next step, formatted as by phrase.New.
func (e Error) WithNext(format string, args ...any) *Error {
	e.NextStep, e.NextMessage = phrase.New(format, args...).Fields()
	return &e
}

// TextPhrase returns Text as a message to render or nest, even if Text was assigned directly.
func (e Error) TextPhrase() *phrase.Message { return phrase.For(e.Text, e.Message) }

// NextPhrase returns NextStep as a message to render or nest, even if NextStep was assigned directly.
func (e Error) NextPhrase() *phrase.Message { return phrase.For(e.NextStep, e.NextMessage) }

// MarshalJSON omits the messages of texts that were changed after they were formatted.
func (e Error) MarshalJSON() ([]byte, error) {
	type plain Error
	e.Message, e.NextMessage = e.Message.IfCurrent(e.Text), e.NextMessage.IfCurrent(e.NextStep)
	return json.Marshal(plain(e))
}
