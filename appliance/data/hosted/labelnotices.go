package hosted

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/labels"
	"posthouse/mesh"
)

const (
	// noticeDelay lets one notice cover an action that takes several writes.
	noticeDelay = 15 * time.Second
	// stopGrace bounds how long the notices can delay a stop.
	stopGrace = 5 * time.Second
	// noticeInterval applies to one label in one folder. A rule may label every message, including the notice.
	noticeInterval = 24 * time.Hour
	// maxOmissions bounds what is remembered of a mailbox within noticeInterval.
	maxOmissions = 1000
)

// omission is a keyword for which a folder had no room.
type omission struct {
	folder  string
	use     mailstore.SpecialUse
	keyword string
}

// labelNotices tells users which labels did not fit in a folder.
type labelNotices struct {
	h    part.Host
	wake task.Signal

	mu sync.Mutex
	// reportedAt has the time of each omission's notice, which is zero while that is due.
	reportedAt map[mesh.MailboxID]map[omission]time.Time
}

// LabelNoticesPart returns the part that tells users which labels did not fit in a folder.
func LabelNoticesPart(h part.Host) part.Part {
	n := &labelNotices{h: h, reportedAt: map[mesh.MailboxID]map[omission]time.Time{}}
	return part.Part{
		Name:         "label notices",
		RegisterData: func() { h.Store.Mail().OnOmittedKeyword(n.note) },
		Tasks:        []task.Task{{Name: "label notices", Delay: task.UntilWoken, Wake: &n.wake, Step: n.sendDue}},
	}
}

func isExpired(reportedAt time.Time) bool {
	return !reportedAt.IsZero() && time.Since(reportedAt) >= noticeInterval
}

func (n *labelNotices) note(m mesh.MailboxID, folder string, use mailstore.SpecialUse, keyword string) {
	n.mu.Lock()
	defer n.mu.Unlock()

	x := omission{folder, use, keyword}
	at, isKnown := n.reportedAt[m][x]
	if isKnown && !isExpired(at) || !isKnown && len(n.reportedAt[m]) >= maxOmissions {
		return
	}
	if n.reportedAt[m] == nil {
		n.reportedAt[m] = map[omission]time.Time{}
	}
	n.reportedAt[m][x] = time.Time{}
	n.wake.Notify()
}

// due returns the omissions that await their notice, and forgets those that have expired.
func (n *labelNotices) due() map[mesh.MailboxID][]omission {
	n.mu.Lock()
	defer n.mu.Unlock()

	due := map[mesh.MailboxID][]omission{}
	for m, omissions := range n.reportedAt {
		maps.DeleteFunc(omissions, func(_ omission, at time.Time) bool { return isExpired(at) })
		for x, at := range omissions {
			if at.IsZero() {
				due[m] = append(due[m], x)
			}
		}
	}
	return due
}

func (n *labelNotices) sendDue(ctx context.Context) (next time.Duration, failure error) {
	select {
	case <-time.After(noticeDelay):
	case <-ctx.Done(): // the office is stopping, and would forget the omissions
	}
	sending, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	endGrace := lifecycle.AfterGrace(ctx, stopGrace, cancel)
	defer endGrace()

	for m, omissions := range n.due() {
		if err := n.send(sending, m, omissions); err != nil {
			failure = errors.Join(failure, err)
			continue
		}
		n.mu.Lock()
		for _, x := range omissions {
			n.reportedAt[m][x] = time.Now()
		}
		n.mu.Unlock()
	}
	return noticeInterval, failure
}

func (n *labelNotices) send(ctx context.Context, m mesh.MailboxID, omissions []omission) error {
	u, exists := n.h.Company.State().UserByMailbox(m)
	if !exists {
		return nil
	}
	stored, err := access.StoredLabels(n.h.Store.Rows(), m)
	if err != nil {
		return err
	}

	l := n.h.Notify.Language(m)
	var lines []string
	for _, x := range omissions {
		title := x.keyword // a mail client's own keyword has no other name
		if label, _ := stored.Find(mailstore.Flag(x.keyword)); labels.IsUsable(label.Keyword) {
			title = label.Title(l.Code)
		}
		if x.keyword == "" {
			title = l.T("the labels of recovered messages")
		}
		lines = append(lines, "- "+l.FolderName(x.folder, string(x.use))+": "+title)
	}
	slices.Sort(lines)

	paragraphs := []string{
		l.T("Messages were stored in these folders without these labels:"),
		strings.Join(lines, "\n"),
		l.T("A folder can have at most %d different labels, including the hidden ones of mail apps.", mailstore.MaxKeywords),
		l.T("To make room, remove a label from all messages in the folder."),
	}
	return n.h.Notify.Send(ctx, u.Address, l.T("Some labels were left out"), strings.Join(paragraphs, "\n\n")+"\n")
}
