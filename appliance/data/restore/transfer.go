package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/move"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
	"posthouse/mesh/textsearch"
)

// The backup key opens the mail of all offices, so a branch-only office never receives it. A master candidate opens the
// backup and sends each user's mail to such an office. A local restore uses the same protocol in process.

const (
	// restoredPath is where an office receives restored mail for the user on whose behalf the caller acts. The upgraded
	// connection carries a restoredQuestion, the output of move.GivePart and a restoredReply.
	restoredPath     = "/offices/restored-mail"
	restoredProtocol = "posthouse-restored-mail"

	// awayLimit is how long a restore waits for an unreachable office, because opening the backup again is slow.
	awayLimit = 15 * time.Minute
	// maxRetryDelay is the longest delay between attempts meanwhile.
	maxRetryDelay = 30 * time.Second
	// silence is how long the other end may neither send nor receive, while it reads a large mailbox or writes many calendars.
	silence = 10 * time.Minute
)

type restoredQuestion struct {
	BackupMailbox mesh.MailboxID `cbor:"1,keyasint"` // the user's mailbox in the backup
	// InPlace restores calendars, contacts and rules to their original locations. Otherwise, only
	// lost entries are restored, into a calendar and an address book named "Restored".
	InPlace bool `cbor:"2,keyasint,omitempty"`
	// Source is set if the mailbox is one that the restore of an office reported as missing.
	Source *backupSource `cbor:"3,keyasint,omitempty"`
	// SharedFolders names the folders in the backup that the user shares now. It is set only with Source or for a
	// lost machine's backup, because in a mailbox that was not lost, a folder of the same name may be a different one.
	SharedFolders []sharedFolder `cbor:"4,keyasint,omitempty"`
}

type sharedFolder struct {
	UIDValidity uint32 `cbor:"1,keyasint"` // as stored in the share
	Name        string `cbor:"2,keyasint"` // in the backup
}

// sharedFolders finds the folders that a user shares in a backup of the mailbox.
func sharedFolders(u *domain.User, backup *mailstore.Mailbox) (all []sharedFolder) {
	for _, f := range sharing.FoldersOf(u) {
		if status, isDiscarded, err := f.Grant(false).Resolve(backup); err == nil && !isDiscarded {
			all = append(all, sharedFolder{f.UIDValidity, status.Name})
		}
	}
	return all
}

func (rs *Restorer) reattachShares(ctx context.Context, u *domain.User, q restoredQuestion) error {
	empty, err := readEmptyStart(rs.Store.Rows(), u.Mailbox)
	if err != nil || len(q.SharedFolders) == 0 || empty == nil && q.Source == nil { // for example, it continued from a replica
		return err
	}
	names := map[uint32]string{}
	for _, f := range q.SharedFolders {
		names[f.UIDValidity] = f.Name
	}
	return rs.ReattachFolderShares(ctx, u.ID, names)
}

// restoreDeleted restores recoverable deleted mail. Other offices have no request for receiving it.
func (rs *Restorer) restoreDeleted(ctx context.Context, u *domain.User, backup *mailstore.Mailbox) error {
	if u.Home != rs.Offices.Self() {
		return nil
	}
	box, err := rs.Store.Mail().Mailbox(u.Mailbox)
	if err != nil {
		return err
	}
	return move.RestoreDeleted(ctx, move.Deps{Store: rs.Store.Mail(), Journal: rs.Store.Journal()}, backup, box)
}

type restoredReply struct {
	Entries int    `cbor:"1,keyasint,omitempty"` // number of calendar and address book entries restored
	Error   string `cbor:"2,keyasint,omitempty"` // why some entries could not be restored
	InTrash int    `cbor:"3,keyasint,omitempty"` // number of messages that were skipped because they are in Trash
}

// serve handles restoredPath.
func (rs *Restorer) serve(w http.ResponseWriter, r *http.Request) {
	// An office is trusted for its own users and a master candidate for all, so only a candidate can name a user who is hosted here.
	u, ok := rs.Company.State().Login(apitypes.ActorFromContext(r.Context()).Name)
	if !ok || u.Home != rs.Offices.Self() {
		http.Error(w, "This office accepts restored mail only for its own users, and only from a master candidate.", http.StatusForbidden)
		return
	}
	if err := rs.Lifecycle.CheckStarted(); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	c, err := api.AcceptUpgrade(w, restoredProtocol)
	if err != nil {
		return
	}
	defer c.Close()
	watched := closeWhenIdle(c)
	defer watched.quiet.Stop()
	if err := rs.take(r.Context(), watched, u); err != nil {
		rs.Log.Info("restored mail was not fully received", "user", u.Address, "err", err)
	}
}

// take adds restored mail to a local user's mailbox.
func (rs *Restorer) take(ctx context.Context, conn io.ReadWriter, u *domain.User) error {
	c := move.NewConn(conn)
	var q restoredQuestion
	if err := c.Read(&q); err != nil {
		return err
	}
	rs.taking.Lock() // one at a time: each may hold 256 MB of calendars
	defer rs.taking.Unlock()
	_, err := rs.EnsureMailbox(ctx, u.Mailbox)
	box, bad := rs.Store.Mail().Mailbox(u.Mailbox)
	if err = cmp.Or(err, bad); err != nil {
		return errors.Join(err, c.Write(&restoredReply{Error: err.Error()}))
	}
	if err := c.Write(&restoredReply{}); err != nil {
		return err
	}
	var a restoredReply
	stores := move.Deps{Store: rs.Store.Mail(), Rows: rs.Store.Rows(), Journal: rs.Store.Journal(), RowPrefixes: part.RowPrefixes}
	a.InTrash, err = move.MergeBackup(ctx, stores, c, box, func(old rows.Reader) (err error) {
		if q.InPlace {
			a.Entries, err = rs.restoreRows(ctx, u.Mailbox, old, q.BackupMailbox)
			if err = errors.Join(err, rs.reattachShares(ctx, u, q)); err == nil {
				err = rs.endWaitAfterRestore(ctx, u.Mailbox, old, q.BackupMailbox)
			}
			if err == nil && q.Source != nil {
				err = rs.markRecovered(u.Mailbox, *q.Source)
			}
		} else {
			a.Entries, err = rs.Store.Calendars().RestoreLost(ctx, u.Mailbox, old, q.BackupMailbox)
		}
		if err != nil {
			a.Error = err.Error()
		}
		return nil // the mail was restored
	})
	if err != nil {
		return err
	}
	return c.Write(&a)
}

// to calls f with a connection on which the user's home receives restored mail.
func (rs *Restorer) to(ctx context.Context, u *domain.User, f func(*move.Conn) error) error {
	if u.Home == rs.Offices.Self() {
		here, there := net.Pipe()
		var taking sync.WaitGroup
		defer taking.Wait()
		defer here.Close()
		defer context.AfterFunc(ctx, func() { here.Close() })()
		taking.Go(func() {
			defer there.Close()
			err := panics.Catch(rs.Log, "restore", func() error { return rs.take(ctx, there, u) })
			if err != nil && ctx.Err() == nil {
				rs.Log.Warn("could not add restored mail", "user", u.Address, "err", err)
			}
		})
		return f(move.NewConn(here))
	}
	limited, cancel := context.WithTimeout(ctx, api.OfficeTimeout)
	defer cancel()
	c, err := api.Upgrade(limited, rs.BulkTransport(u.Home, u.Address), restoredPath, restoredProtocol)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	watched := closeWhenIdle(c)
	defer watched.quiet.Stop()
	return f(move.NewConn(watched))
}

// watchedConn is a connection without deadlines. The timer quiet ends it when it is idle.
type watchedConn struct {
	io.ReadWriter
	quiet *time.Timer
}

func closeWhenIdle(c io.ReadWriteCloser) *watchedConn {
	return &watchedConn{c, time.AfterFunc(silence, func() { c.Close() })}
}

// Read implements io.Reader. It restarts the idle timer before reading.
func (w *watchedConn) Read(b []byte) (int, error) {
	w.quiet.Reset(silence)
	return w.ReadWriter.Read(b)
}

// Write implements io.Writer. It restarts the idle timer before writing.
func (w *watchedConn) Write(b []byte) (int, error) {
	w.quiet.Reset(silence)
	return w.ReadWriter.Write(b)
}

func away(office string) error {
	return apitypes.Errorf(apitypes.Unavailable, "office.away", "%s is not responding.", office)
}

// isPermanent reports whether repeating a transfer that failed with err would be useless.
func isPermanent(err error) bool {
	return errors.As(err, new(*move.Refusal)) || errors.As(err, new(*apitypes.Error)) || errors.Is(err, panics.ErrRecovered)
}

// mailbox restores the messages of a mailbox in a backup that are in none of the user's folders, and the mailbox's other
// data. source is passed on in restoredQuestion.
func (rs *Restorer) mailbox(ctx context.Context, old *OpenedBackup, from mesh.MailboxID, u *domain.User, r apitypes.RestoreRequest,
	source *backupSource) error {
	was, err := old.Mail.Mailbox(from)
	if err != nil {
		return err
	}
	p, err := chosen(was, r)
	if err != nil {
		return err
	}
	q := restoredQuestion{BackupMailbox: from, InPlace: r.User == "" && !p.OmitsRows, Source: source}
	if source != nil || q.InPlace && rs.job.get().IsFormer {
		q.SharedFolders = sharedFolders(u, was)
	}
	if q.InPlace {
		if p.Delivered, err = old.deliveries(from, rs.Now()); err != nil {
			return err
		}
	}
	before, sent := rs.job.get().Messages, 0
	for wait, since := time.Second, (time.Time{}); ; wait = min(2*wait, maxRetryDelay) {
		arrived, there := sent, 0
		p.Damage = new(move.DamageError)
		var a restoredReply
		err := rs.to(ctx, u, func(c *move.Conn) (err error) {
			if err := errors.Join(c.Write(&q), c.Read(&a)); err != nil {
				return err
			}
			if a.Error != "" {
				return &move.Refusal{Text: a.Error}
			}
			there, err = move.GivePart(ctx, move.Deps{Store: old.Mail, Rows: old.Rows, RowPrefixes: part.RowPrefixes}, c, was, p,
				func(n int, done, of int64) {
					sent = arrived + n
					rs.job.step(func(s *apitypes.RestoreState) {
						s.Messages, s.Step = before+sent, fmt.Sprintf("restoring mail for %s: %d %%", u.Address, 10*(10*done/max(of, 1)))
					})
				})
			return cmp.Or(err, c.Read(&a))
		})
		if err == nil {
			rs.job.step(func(s *apitypes.RestoreState) {
				s.Existing += there - arrived
				s.InTrash += min(max(a.InTrash, 0), there)
				if s.Entries += a.Entries; a.Error != "" {
					s.Skipped = append(s.Skipped, u.Address+": "+a.Error)
				}
			})
			rs.skipDamaged(u, p.Damage.Messages)
			if q.InPlace {
				return rs.restoreDeleted(ctx, u, was)
			}
			return nil
		}
		if ctx.Err() != nil || isPermanent(err) || u.Home == rs.Offices.Self() {
			return err
		}
		if since.IsZero() || sent > arrived {
			since = time.Now()
		}
		home := rs.Company.State().NodeName(u.Home)
		rs.Log.Info("restored mail is waiting for the user's office", "user", u.Address, "peer", home, "err", err)
		if time.Since(since) > awayLimit {
			return away(home)
		}
		rs.job.step(func(s *apitypes.RestoreState) {
			s.Step = fmt.Sprintf("mail for %s is waiting for the office %s", u.Address, home)
		})
		if !mesh.Sleep(ctx, wait) {
			return context.Cause(ctx)
		}
	}
}

// restoredFolder starts the folder names of a single user's restored mail.
const restoredFolder = "Restored/"

// skipDamaged names messages without their subjects, which administrators may not read.
func (rs *Restorer) skipDamaged(u *domain.User, messages []move.Damaged) {
	const maxNamed = 50
	for i, m := range messages {
		if i == maxNamed {
			rs.skip(fmt.Sprintf("%s: %s", u.Address, apitypes.Pluralize(len(messages)-i, "more damaged message", "more damaged messages")))
			return
		}
		received := m.Received.In(rs.Company.TimeZone()).Format(time.DateTime)
		rs.skip(fmt.Sprintf("%s: a damaged message in %s, received %s", u.Address, strings.TrimPrefix(m.Folder, restoredFolder), received))
	}
}

// chosen returns the part of a mailbox in a backup that a request selects. A single user's mail goes into the folder
// "Restored", and the mail of all users into its original folders.
func chosen(was *mailstore.Mailbox, r apitypes.RestoreRequest) (p move.Part, err error) {
	var names []string
	for _, x := range was.Folders() {
		names = append(names, x.Name)
	}
	if r.Folder != "" && !slices.ContainsFunc(names, func(n string) bool { return within(n, r.Folder) }) {
		return p, apitypes.Errorf(apitypes.NotFound, "restore.folder",
			"%s has no folder %s in the backup of the office %s. Available folders: %s.",
			r.User, r.Folder, r.Office, apitypes.FormatList(names))
	}
	return move.Part{
		Folder: func(x mailstore.FolderInfo) (string, mailstore.SpecialUse) {
			switch {
			case r.Folder != "" && !within(x.Name, r.Folder):
				return "", ""
			case r.User != "":
				return restoredFolder + x.Name, ""
			}
			return x.Name, x.Use
		},
		Message:   func(m *mailstore.Message) bool { return about(&m.Structure.Envelope, r.Message) },
		OmitsRows: r.Folder+r.Message != "",
	}, nil
}

// within reports whether name is folder or one of its subfolders.
func within(name, folder string) bool {
	return strings.EqualFold(name, folder) ||
		len(name) > len(folder) && name[len(folder)] == '/' && strings.EqualFold(name[:len(folder)], folder)
}

// about reports whether a message has text in its subject or sender.
func about(e *mime.Envelope, text string) bool {
	has := textsearch.Phrase(text, strings.ToLower).Matches
	return has(e.Subject) || slices.ContainsFunc(e.ForDisplay().From, func(a mime.Address) bool { return has(a.Label()) || has(a.Email()) })
}
