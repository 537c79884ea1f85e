package processes

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// commandLimit bounds a command at a terminal, which would wait forever for an answer that the test does not know.
const commandLimit = 4 * time.Minute

// terminal is a command that runs at a pseudo-terminal, whose questions are answered as they appear.
type terminal struct {
	m       *Mesh
	office  string
	command string
	ended   chan struct{}
	err     error // valid once ended is closed

	mu     sync.Mutex
	screen string
}

// answerer returns what to type if the last line of the screen is a question.
type answerer func(screen, lastLine string) (answer string, isQuestion bool)

// openPseudoTerminal returns the side that a program uses, and the side with the user's keyboard and screen.
func openPseudoTerminal() (program, user *os.File, err error) {
	user, err = os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return nil, nil, err
	}
	number, err := unix.IoctlGetInt(int(user.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(user.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err == nil {
		program, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err != nil {
		user.Close()
		return nil, nil, err
	}
	return program, user, nil
}

// startAtTerminal starts a command line, such as "posthouse status", at an office.
func (m *Mesh) startAtTerminal(office, command string, answer answerer) *terminal {
	m.tb.Helper()
	program, user, err := openPseudoTerminal()
	if err != nil {
		m.tb.Fatal(err)
	}
	defer program.Close()

	ctx, cancel := context.WithTimeout(m.tb.Context(), commandLimit)
	m.tb.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, m.bin, strings.Fields(command)[1:]...)
	cmd.Env = append(os.Environ(), "TERM=dumb", "POSTHOUSE_SOCKET="+m.Node(office).ControlSocket)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = program, program, program
	if err := cmd.Start(); err != nil {
		user.Close()
		m.tb.Fatal(err)
	}

	term := &terminal{m: m, office: office, command: command, ended: make(chan struct{})}
	go func() {
		defer close(term.ended)
		defer user.Close()
		term.converse(user, answer)
		term.err = cmd.Wait()
	}()
	return term
}

// converse reads the screen and types the answers until the command has closed its terminal.
func (term *terminal) converse(user *os.File, answer answerer) {
	buffer := make([]byte, 64<<10)
	answeredBytes := 0
	for {
		n, err := user.Read(buffer)
		if err != nil {
			return
		}
		term.mu.Lock()
		term.screen += strings.ReplaceAll(string(buffer[:n]), "\r", "")
		term.mu.Unlock()

		screen := term.text()
		lineStart := max(strings.LastIndexByte(screen, '\n')+1, answeredBytes)
		if typed, isQuestion := answer(screen, screen[lineStart:]); isQuestion {
			answeredBytes = len(screen)
			fmt.Fprintln(user, typed) // if the command has ended, the next read fails
		}
	}
}

func (term *terminal) text() string {
	term.mu.Lock()
	defer term.mu.Unlock()
	return term.screen
}

// await waits until the screen matches a pattern, and returns the pattern's first group.
func (term *terminal) await(pattern string) string {
	term.m.tb.Helper()
	wanted := regexp.MustCompile(pattern)
	for hasEnded := false; ; {
		if found := wanted.FindStringSubmatch(term.text()); found != nil {
			return found[1]
		}
		if hasEnded {
			term.m.tb.Fatalf("%s# %s has ended (%v) without printing %s:\n%s", term.office, term.command, term.err, pattern, term.text())
		}
		select {
		case <-term.ended:
			hasEnded = true
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// succeed waits for the end of the command, which must succeed, and logs the screen.
func (term *terminal) succeed() *terminal {
	term.m.tb.Helper()
	<-term.ended
	term.m.tb.Logf("%s# %s\n%s", term.office, term.command, term.text())
	if term.err != nil {
		term.m.tb.Fatalf("%s# %s: %v", term.office, term.command, term.err)
	}
	term.m.Barrier(term.office)
	return term
}
