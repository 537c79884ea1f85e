package push

import (
	"cmp"
	"context"
	"sync"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
	"posthouse/mesh/textfit"
)

const (
	// gather is how long a notification waits for simultaneous events. pause is the minimum time between two notifications with the
	// same device and topic.
	gather = time.Second
	pause  = 30 * time.Second
	// mailLife is how long a mail notification is retried, and how long a push service keeps it for a device that is off.
	mailLife = 6 * time.Hour
	// maxSends limits how many notifications are sent at the same time.
	maxSends = 8
)

// retries are the pauses after a failure; the last one repeats until the notification is too old.
var retries = []time.Duration{30 * time.Second, 2 * time.Minute, 10 * time.Minute, 30 * time.Minute}

// mailPage is the page that a notification about several messages opens.
const mailPage = "/webmail"

// note is what a device shows: JSON, read by static/worker.js.
type note struct {
	Title string `json:"title"`
	Text  string `json:"text,omitempty"`
	Topic string `json:"topic"` // replaces an earlier notification with the same topic
	Open  string `json:"open"`  // local URL path to open on click
	// At is the time mentioned in Title or Text, in Unix seconds. Clock is that time as it appears
	// in the text, in the company's time zone. The device replaces it with the time in its own time
	// zone.
	At    int64  `json:"at,omitempty"`
	Clock string `json:"clock,omitempty"`
}

// notification is a queued notification for one device.
type notification struct {
	person     mesh.ID
	device     string // its id
	topic      string
	note       func(l *i18n.Language, show bool) note
	due, worth time.Time // the next attempt, and the expiry
	tries      int
	remindsAt  time.Time // when the reminder was due; zero for other notifications
}

func (r *notification) key() string { return r.device + " " + r.topic }

// notifyAll queues a notification for all devices of a user.
func (p *Push) notifyAll(u *domain.User, topic string, life time.Duration, say func(*i18n.Language, bool) note) {
	for _, d := range devicesOf(u) {
		if d.isActive(u) {
			p.enqueue(&notification{person: u.ID, device: d.id(), topic: topic, note: say}, life)
		}
	}
}

// enqueue queues a notification. It replaces a waiting one with the same device and topic.
func (p *Push) enqueue(r *notification, life time.Duration) {
	now := time.Now()
	r.due, r.worth = now.Add(gather), now.Add(life)
	p.mu.Lock()
	if last, ok := p.lastSent[r.key()]; ok && last.Add(pause).After(r.due) {
		r.due = last.Add(pause)
	}
	if old := p.waiting[r.key()]; old != nil {
		r.due, r.tries = old.due, old.tries // the push service may have asked for a pause
	}
	p.waiting[r.key()] = r
	p.mu.Unlock()
	p.queued.Notify()
}

// take returns the notifications that are due, and when the next one is.
func (p *Push) take(now time.Time) (due []*notification, next time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.forget(now)
	for k, r := range p.waiting {
		switch {
		case !r.due.After(now):
			due = append(due, r)
			delete(p.waiting, k)
			p.lastSent[k] = now
		case next.IsZero() || r.due.Before(next):
			next = r.due
		}
	}
	return due, next
}

// sendQueued sends the queued notifications until ctx is done. Those that remain are lost.
func (p *Push) sendQueued(ctx context.Context) error {
	var sending sync.WaitGroup
	defer sending.Wait()
	free := make(chan struct{}, maxSends)
	for {
		due, next := p.take(time.Now())
		for _, r := range due {
			select {
			case free <- struct{}{}:
			case <-ctx.Done():
				return nil
			}
			sending.Go(func() {
				defer func() { <-free }()
				panics.Catch(p.h.Log, "push notification", func() error { p.try(ctx, r); return nil }) // delivery is best effort
			})
		}
		var wake <-chan time.Time
		if !next.IsZero() {
			wake = time.After(time.Until(next))
		}
		select {
		case <-p.queued.C():
		case <-wake:
		case <-ctx.Done():
			return nil
		}
	}
}

// try sends a notification once, and queues it again after a temporary failure.
func (p *Push) try(ctx context.Context, r *notification) {
	u, ok := p.state.User(r.person)
	if !ok || u.Home != p.h.Offices.Self() {
		return
	}
	d := deviceOf(accounts.PushDevices.For(r.device).Of(u))
	if d == nil || !d.isActive(u) {
		return // it was removed meanwhile
	}
	got := p.sendOnce(ctx, u.Mailbox, r, func() outcome { return p.notify(ctx, u, d, r.topic, max(0, time.Until(r.worth)), r.note) })
	log := p.h.Log.With("user", u.Address, "device", d.Name)
	switch {
	case got.verdict == sent:
		log.Debug("device notified")
		return
	case got.verdict != later:
		log.Info("cannot notify device", "verdict", string(got.verdict), "err", got.err)
		return
	case ctx.Err() != nil:
		return
	}
	wait := max(got.wait, retries[min(r.tries, len(retries)-1)])
	now := time.Now()
	r.tries++
	r.due = now.Add(wait)
	if r.due.After(r.worth) {
		log.Info("notification expired before delivery", "attempt", r.tries, "err", got.err)
		return
	}
	log.Debug("notification will be retried", "attempt", r.tries, "err", got.err)
	p.mu.Lock()
	if newer := p.waiting[r.key()]; newer == nil {
		p.waiting[r.key()] = r
	} else {
		newer.due, newer.tries = r.due, r.tries
	}
	p.mu.Unlock()
	p.queued.Notify()
}

// notify writes a notification for a device and has an office send it.
func (p *Push) notify(ctx context.Context, u *domain.User, d *device, topic string, life time.Duration,
	say func(*i18n.Language, bool) note) outcome {
	code, err := p.d.Language(u.Mailbox)
	if err != nil {
		p.h.Log.Warn("cannot read user's language", "user", u.Address, "err", err)
	}
	l := i18n.ByCode(cmp.Or(code, d.Language))
	if l == nil {
		l = i18n.All[0]
	}
	if p.d.Display != nil {
		formats, _ := p.d.Display(u.Mailbox)
		l = l.WithFormats(formats)
	}
	n := say(l, choiceOf(u).ShowPreview)
	n.Title, n.Text, n.Topic = truncate(n.Title), truncate(n.Text), topic
	return p.send(ctx, u, message{Device: d.id(), Note: n, TTLSeconds: int(life.Seconds())})
}

// truncate truncates a text to the length that a phone shows.
func truncate(s string) string { return textfit.Shorten(s, maxShown) }

// maxShown is the length of a title and of a text, in characters.
const maxShown = 150
