package imapfetch

import (
	"fmt"
	"io"
	"slices"
)

func (c *connection) isGmail() bool { return c.w.caps["X-GM-EXT-1"] }

// folderSizeLimit reports whether Gmail seems to show only the newest messages of each folder. No response tells that, but then the
// largest folder has exactly one of the sizes that the setting offers.
func (c *connection) folderSizeLimit(largest string, messages uint32) (x LeftOut, isLimited bool) {
	return LeftOut{Folder: printable(largest), IsFolder: true, IsPermanent: true,
			Reason: fmt.Sprintf("has exactly %d messages, so Gmail probably hides older mail. In the user's Gmail settings, under "+
				`"Forwarding and POP/IMAP", turn off "Folder size limits" and import again. Until then, no deletions are followed`, messages)},
		c.isGmail() && slices.Contains([]uint32{1000, 2000, 5000, 10000}, messages)
}

// noteSum records the digest of a Gmail message, which recognizes it under its other labels.
func (p *pass) noteSum(m *remoteMessage, sum digest) {
	if m.gmailID != 0 {
		p.gmailSums[m.gmailID] = sum
	}
}

// copyLocally gives a receiver the local copy of a message that was imported under another label, which saves a download from Gmail's
// daily allowance. It returns false if no unchanged copy is at hand.
func (p *pass) copyLocally(m remoteMessage, to *messageReceiver) bool {
	sum := p.gmailSums[m.gmailID]
	for _, e := range p.matcher.bySum[sum] {
		home := p.state.folders[e.home]
		if home == nil || home.local == nil || e.localSum != sum {
			continue
		}
		message, err := home.local.Message(e.localUID)
		if err != nil {
			continue
		}
		body, err := message.Body.Open()
		if err != nil {
			continue
		}
		err = to.read(message.Body.Size(), io.NewSectionReader(body, 0, message.Body.Size()))
		if body.Close(); err == nil && to.current != nil && to.current.sum == sum {
			return to.accept(&m)
		}
		to.accept(nil)
	}
	return false
}

// countRepeats returns how many messages of a view such as All Mail are counted in another folder, and how many of them count as imported.
func (p *pass) countRepeats(view *sourceFolder) (atSource, imported int) {
	isElsewhere, hasOpenArrivals := map[stamp]bool{}, len(view.resolved) < len(view.arrivals)
	for e := range p.state.all {
		if e.status == statusShadow && e.folder == view.state.id {
			imported++
		} else if hasOpenArrivals && e.status == statusLive && e.folder != view.state.id && !e.isGone {
			isElsewhere[e.listed] = true
		}
	}
	if atSource = imported; !hasOpenArrivals {
		return atSource, imported
	}
	for _, f := range p.folders[:slices.Index(p.folders, view)] {
		for _, a := range f.arrivals {
			isElsewhere[a.stamp] = true
		}
	}
	for _, a := range view.arrivals {
		if !view.resolved[a.uid] && isElsewhere[a.stamp] {
			if atSource++; view.wasImported(a.uid) {
				imported++
			}
		}
	}
	return atSource, imported
}
