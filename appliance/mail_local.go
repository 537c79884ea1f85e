package appliance

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"

	"posthouse/appliance/monitor/alertmail"
	"posthouse/appliance/users/references/binding"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
	"posthouse/transport"
)

// tell writes a mail of this office to a person, "" for the postmaster. subject and text are English, as
// operations speak; the mail is in the person's language, or that of the company.
func tell(ctx context.Context, n *Node, person, subject, text string) error {
	_, err := letter(ctx, n, person, subject, text)
	return err
}

// letter does what tell does, and returns the id of the message.
func letter(ctx context.Context, n *Node, person, subject, text string) (transport.MessageID, error) {
	l := n.company().Language()
	if u, ok := n.state.Login(person); ok && person != "" {
		l = n.userData.Language(u.Mailbox)
	}
	return write(ctx, n, l.T("Posthouse at %s", n.cfg.Name), "", cmp.Or(person, n.storage.postmaster()), l.Translate(subject),
		l.TranslateLines(text))
}

// write writes a mail of the postmaster, under a name, to anybody. bounces is who hears when it
// cannot be delivered, "" for nobody.
func write(ctx context.Context, n *Node, name, bounces, address, subject, text string) (id transport.MessageID, err error) {
	if _, err := io.ReadFull(n.env.Random, id[:]); err != nil {
		return id, err
	}
	return id, writeOnce(ctx, n, id, name, bounces, address, subject, text)
}

// writeOnce does what write does, unless this office has written a mail with that id before.
func writeOnce(ctx context.Context, n *Node, id transport.MessageID, name, bounces, address, subject, text string) error {
	to, err := mesh.ParseAddress(address)
	if err != nil {
		return err
	}
	mail := alertmail.BuildMessage(name, n.storage.postmaster(), to.String(), fmt.Sprintf("%s@%s", id, n.cfg.Host), subject, text,
		n.company().Now())
	return n.put(ctx, custody{n.lookup, n.queue, true}, &transport.Envelope{ID: id, From: bounces, Body: transport.Body8Bit},
		transport.Recipient{Address: to.String()}, mail)
}

// post takes a message of the node's own into custody. Its error is a *transport.Fault
// when the recipient is refused.
func (n *Node) post(ctx context.Context, env *transport.Envelope, to transport.Recipient, text []byte) error {
	return n.put(ctx, custody{n.lookup, n.queue, false}, env, to, text)
}

func (n *Node) put(ctx context.Context, into custody, env *transport.Envelope, to transport.Recipient, text []byte) error {
	draft, st, err := n.newMail(ctx, bytes.NewReader(text))
	if err != nil {
		return err
	}
	defer draft.Discard()
	env.Origin, env.EntryNode, env.EntryTime = transport.OriginLocal, n.id, n.now()
	plan, fault := into.Route(env, []transport.Recipient{to})
	if fault != nil {
		return fault
	}
	_, err = plan.Take(ctx, env, draft, st, "")
	return err
}

// newMail makes a message that this node sends. Who does not send it discards it.
func (n *Node) newMail(ctx context.Context, text io.Reader) (*log.Draft, *mime.Structure, error) {
	draft := n.journal.NewDraft()
	st, err := func() (*mime.Structure, error) {
		if _, err := io.Copy(draft, text); err != nil {
			return nil, err
		}
		if err := draft.Seal(ctx); err != nil {
			return nil, err
		}
		r, err := draft.Open()
		if err != nil {
			return nil, err
		}
		defer r.Close()
		return mime.Parse(r, draft.Size())
	}()
	if err != nil {
		draft.Discard()
	}
	return draft, st, err
}

// sendOn sends a message once more, to somebody else: it implements rules.Deps.Send. It goes the way of all mail; that somebody
// outside wrote it does not keep it from going outside.
func (n *Node) sendOn(ctx context.Context, env *transport.Envelope, to transport.Recipient, text io.Reader) error {
	if binding.IsPlaceholder(to.Address) {
		return rules.ErrNobody
	}
	env.EntryNode = n.id // other offices believe this one about no other
	routes, inside := n.queue.Routes(), *env
	inside.Origin = transport.OriginLocal
	d := n.lookup.Routing().Decide(&inside, []transport.Recipient{to})
	if f := d.Faults[0]; f != nil {
		return fmt.Errorf("%w: %w", rules.ErrNobody, f)
	}
	for _, l := range d.Bundles {
		for i := range l.Rcpts {
			if l.Rcpts[i].Bounces == "" {
				l.Rcpts[i].Bounces = to.Bounces
			}
		}
	}
	draft, st, err := n.newMail(ctx, text)
	if err != nil {
		return err
	}
	defer draft.Discard()
	_, err = plan{n.queue, d, routes, false}.Take(ctx, env, draft, st, "")
	return err
}
