package transport

import (
	"errors"
	"fmt"
)

// Fault is an error that may be sent to an SMTP client or another node. Its public fields never contain secrets, paths
// or untrusted bytes. Cause never leaves this node.
type Fault struct {
	Code     int    // SMTP reply code, 400–599
	Enhanced string // RFC 3463, such as "5.1.1"
	Text     string // one line of ASCII, or UTF-8 if SMTPUTF8 was negotiated
	Cause    error  // private; may be nil
}

// Error includes the private cause, so use it only in logs.
func (f *Fault) Error() string {
	if f.Cause != nil {
		return fmt.Sprintf("%d %s %s: %v", f.Code, f.Enhanced, f.Text, f.Cause)
	}
	return fmt.Sprintf("%d %s %s", f.Code, f.Enhanced, f.Text)
}

// Unwrap returns the private cause.
func (f *Fault) Unwrap() error { return f.Cause }

// Temporary reports whether trying again may help.
func (f *Fault) Temporary() bool { return f.Code < 500 }

// AsFault returns the Fault in err's chain. Any other error becomes 451 4.3.0 with err as its private cause.
// AsFault(nil) is nil.
func AsFault(err error) *Fault {
	if err == nil {
		return nil
	}
	if f, ok := errors.AsType[*Fault](err); ok {
		return f
	}
	return &Fault{451, "4.3.0", "Local error, try again later", err}
}

// Faultf returns a Fault without a private cause.
func Faultf(code int, enhanced, format string, args ...any) *Fault {
	return &Fault{Code: code, Enhanced: enhanced, Text: fmt.Sprintf(format, args...)}
}

// Result converts the fault to a recipient's result. by names the host that reports it.
func (f *Fault) Result(by string) Result {
	o := Failed
	if f.Temporary() {
		o = Deferred
	}
	return Result{Outcome: o, Code: f.Code, Enhanced: f.Enhanced, Text: f.Text, By: by}
}

// ErrNoSpace rejects new messages while free disk space is below the minimum (RFC 5321 section 4.2.3).
var ErrNoSpace = &Fault{Code: 452, Enhanced: "4.3.1", Text: "Insufficient system storage, try again later"}

// StatusAwaitsRestore is the enhanced status (RFC 3463 section 3.3: mailbox disabled) with which a home defers mail until
// the mailbox has been restored. Such mail does not expire.
const StatusAwaitsRestore = "4.2.1"

// ErrUncertain means that a message may or may not have been stored: its record was appended, but the log failed or the
// wait was canceled before the sync. The client gets neither an acceptance nor a rejection; the connection ends without
// a reply (RFC 5321 section 4.2.5).
var ErrUncertain = errors.New("it is not known whether the message was stored")
