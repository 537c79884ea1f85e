package pop3d

import (
	"encoding/base64"
	"errors"
	"strings"
	"time"

	"posthouse/mesh"
	"posthouse/transport"
)

// authorize greets the client and serves the AUTHORIZATION state (RFC 1939 section 4). It leaves a successful
// sign-in unanswered, because the office that hosts the mailbox responds to it.
func (x *session) authorize() (account Account, ok bool) {
	x.ok("POP3 server ready")
	for range maxEarlyCommands {
		line, more := x.readLine(signInTimeout)
		if !more {
			return Account{}, false
		}
		switch keyword, argument := parseCommand(line); keyword {
		case "CAPA":
			x.capabilities()
		case "USER":
			if x.name = strings.TrimSpace(argument); x.name == "" {
				x.fail("Specify the user name")
			} else {
				x.ok("Send the password")
			}
		case "PASS":
			if x.name == "" {
				x.fail("Send USER first")
			} else {
				account, ok = x.signIn(x.name, argument) // spaces belong to the password (RFC 1939 section 7)
			}
		case "AUTH":
			account, ok = x.authenticate(strings.Fields(argument))
		case "QUIT":
			x.ok("Goodbye")
			return Account{}, false
		default:
			x.fail("Unknown command, or not allowed before the sign-in")
		}
		if ok {
			return account, true
		}
	}
	if !x.isOver {
		x.fail("More than %d commands before the sign-in", maxEarlyCommands)
	}
	return Account{}, false
}

// authenticate implements AUTH (RFC 5034 section 4) with the mechanism PLAIN (RFC 4616).
func (x *session) authenticate(args []string) (account Account, ok bool) {
	var response string
	switch {
	case len(args) == 0: // clients that predate CAPA list the mechanisms this way
		x.ok("Mechanisms follow")
		x.out.WriteString("PLAIN\r\n.\r\n")
		return
	case len(args) > 2 || !strings.EqualFold(args[0], "PLAIN"):
		x.fail("The only supported mechanism is PLAIN")
		return
	case len(args) == 2:
		response = args[1]
	default:
		x.out.WriteString("+ \r\n")
		if response, ok = x.readLine(signInTimeout); !ok {
			return
		}
	}
	decoded, err := base64.StdEncoding.DecodeString(response)
	switch fields := strings.Split(string(decoded), "\x00"); {
	case response == "*":
		x.fail("Authentication canceled")
	case err != nil || len(fields) != 3:
		x.fail("The response is not valid for PLAIN")
	case fields[0] != "" && fields[0] != fields[1]:
		x.fail("[AUTH] Signing in as another user is not supported")
	default:
		return x.signIn(fields[1], fields[2])
	}
	return Account{}, false
}

// signIn checks a password, and responds if it fails. The response codes are those of RFC 3206.
func (x *session) signIn(name, password string) (Account, bool) {
	deps, began := &x.server.deps, time.Now()
	x.name = ""
	password = strings.ToValidUTF8(password, "\uFFFD") // the request to the home office holds only UTF-8
	account, err := Account{}, ErrCredentials
	if name != "" && password != "" && len(name) <= maxNameBytes && len(password) <= maxPasswordBytes {
		account, err = deps.Login(x.ctx, name, password, x.from)
	}
	name = name[:min(len(name), maxNameBytes)]
	refused, isRefused := errors.AsType[*RefusedError](err)
	switch {
	case err == nil:
		return account, true
	case errors.Is(err, ErrCredentials):
		// The delay counts from the start, so that the response time reveals nothing about the check.
		mesh.Sleep(x.ctx, time.Until(began.Add(deps.Failures.Failed(x.from, name, began))))
		x.fail("[AUTH] Incorrect user name or password")
		x.wrongPasswords++
		x.isOver = x.wrongPasswords >= maxWrongPasswords
	case isRefused:
		x.fail("[AUTH] %s", refused.Text)
	default:
		deps.Log.Warn("sign-in is not possible now", "user", name, "addr", x.from, "err", err)
		text := "Sign-in is temporarily unavailable, try again later"
		if fault, ok := errors.AsType[*transport.Fault](err); ok {
			text = fault.Text
		}
		x.fail("[SYS/TEMP] %s", text)
	}
	return Account{}, false
}

// forward passes the session to the office that hosts the mailbox.
func (x *session) forward(account Account) {
	if x.out.Flush() != nil {
		x.cancel() // Forward still has to release its stream
	}
	x.conn.SetDeadline(time.Time{})
	buffered, _ := x.in.Peek(x.in.Buffered())
	account.Forward(x.ctx, x.conn, buffered)
}
