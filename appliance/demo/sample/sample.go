// Package sample fills a demo with the mail, calendars and contacts of a fictional furniture maker.
// It acts as clients do, through the API, IMAP, CalDAV, CardDAV and the webmail's forms, and it
// connects only to the demo's offices. The command "posthouse demo up --sample" calls it.
package sample

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"posthouse/appliance/demo"
)

// progressFile, in the demo directory, lists the completed steps, one per line.
const progressFile = "sample.done"

// stepTimeout ends a step that waits for an office that has stopped. A step normally takes about a second.
const stepTimeout = 2 * time.Minute

// loader loads the sample data into one demo.
type loader struct {
	dir   string
	demo  *demo.State
	clock clock
	http  *http.Client
}

// step is a part of the sample data. Running it again after an interruption adds no duplicates.
type step struct {
	name     string // as stored in progressFile
	progress string
	run      func(context.Context) error
}

// CheckUsers returns an error if a demo with that many users is too small for the sample data.
func CheckUsers(count int) error {
	if need := len(colleagues()); count < need {
		return fmt.Errorf("--sample needs a demo with at least %d users, not %d; start a new one with more --users or --offices", need, count)
	}
	return nil
}

// MainUser returns the name and account of the user who has the most sample data. The demo must pass CheckUsers.
func MainUser(s *demo.State) (name string, account demo.User) {
	return colleagues()[0].name, s.Users[0]
}

// Load adds the sample data to the running demo in dir, dated relative to now and in its time zone.
// It reports each step to progress. Steps that an earlier call completed are skipped, so that the
// user's changes to the data are kept.
func Load(ctx context.Context, dir string, now time.Time, progress io.Writer) error {
	l, err := newLoader(dir, now)
	if err != nil {
		return err
	}
	defer l.http.CloseIdleConnections()
	record, err := os.OpenFile(filepath.Join(dir, progressFile), os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o644)
	if err != nil {
		return fmt.Errorf("open progress of sample data: %w", err)
	}
	defer record.Close()
	if err := syscall.Flock(int(record.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("lock progress of sample data: %w", err)
	}
	done, err := io.ReadAll(record)
	if err != nil {
		return fmt.Errorf("read progress of sample data: %w", err)
	}
	steps := []step{
		{"company", "colleagues, a shared mailbox and a mailing list", l.loadCompany},
		{"mail", "conversations and attachments", l.loadMail},
		{"webmail", "signatures, snoozed and scheduled mail", l.loadWebmail},
		{"contacts", "contacts", l.loadContacts},
		{"calendars", "meetings and room bookings", l.loadCalendars},
		{"invitation", "an invitation", l.loadInvitation},
		{"history", "a week of history", func(context.Context) error { return writeHistory(l.demo, now) }},
	}
	for i, s := range steps {
		if slices.Contains(strings.Fields(string(done)), s.name) {
			continue
		}
		fmt.Fprintf(progress, "Loading sample data (%d of %d): %s…\n", i+1, len(steps), s.progress)
		stepCtx, cancel := context.WithTimeout(ctx, stepTimeout)
		err := s.run(stepCtx)
		cancel()
		if err != nil {
			return fmt.Errorf("load sample data (%s): %w", s.progress, err)
		}
		if _, err := fmt.Fprintln(record, s.name); err != nil {
			return fmt.Errorf("write progress of sample data: %w", err)
		}
	}
	return nil
}

func newLoader(dir string, now time.Time) (*loader, error) {
	s, err := demo.Load(dir)
	if err != nil {
		return nil, err
	}
	if err := CheckUsers(len(s.Users)); err != nil {
		return nil, err
	}
	roots, err := s.Roots()
	if err != nil {
		return nil, err
	}
	jar, err := cookiejar.New(nil)
	if err != nil {
		return nil, err
	}
	return &loader{dir: dir, demo: s, clock: clock{now}, http: &http.Client{Jar: jar,
		Transport:     &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}}, nil
}

// account is a colleague's demo user with the home office.
type account struct {
	demo.User
	id     personID
	office *demo.Node
}

func (l *loader) account(id personID) account {
	u := l.demo.Users[slices.IndexFunc(colleagues(), func(p person) bool { return p.id == id })]
	home := slices.IndexFunc(l.demo.Nodes, func(n demo.Node) bool { return n.Name == u.Home })
	return account{u, id, &l.demo.Nodes[home]}
}

// forEachColleague calls f for all colleagues concurrently and returns the first error.
func (l *loader) forEachColleague(ctx context.Context, f func(context.Context, account) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	for _, p := range colleagues() {
		wg.Go(func() {
			a := l.account(p.id)
			if err := f(ctx, a); err != nil {
				cancel(fmt.Errorf("%s: %w", a.Address, err))
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}
