package mailinglists

import (
	"errors"
	"fmt"
	"io"
	"mime/quotedprintable"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// takeToken returns the token in the only message that was queued.
func (o *office) takeToken(to, path string) string {
	o.t.Helper()
	if len(o.queued) != 1 || o.queued[0].to[0].Address != to {
		o.t.Fatalf("queued: %+v", o.queued)
	}
	_, body, _ := strings.Cut(o.queued[0].text, "\r\n\r\n")
	text, err := io.ReadAll(quotedprintable.NewReader(strings.NewReader(body)))
	o.must(err)
	o.take()
	return string(regexp.MustCompile(`https://mail.company.test` + path + `(\S+)`).FindSubmatch(text)[1])
}

func TestSubscribingNeedsConfirmation(t *testing.T) {
	o, ctx := newOffice(t, PolicyMembers), t.Context()
	o.must(o.Subscribe(ctx, o.list, stranger))
	expired := o.takeToken(stranger, ConfirmPath)
	o.now = o.now.Add(RequestLifetime + time.Hour)
	if o.deliver(o.fromOutside(stranger, "").unproven().to(subscribeTag)); len(o.queued) > 0 {
		t.Error("an unproven sender gets a link")
	}
	o.deliver(o.fromOutside(stranger, "").to(subscribeTag))
	token := o.takeToken(stranger, ConfirmPath)
	if address, err := o.CheckConfirmation(ctx, token); err != nil || address != stranger || o.stateOf(stranger) != "" {
		t.Fatalf("before the confirmation: %q, %v, state %q", address, err, o.stateOf(stranger))
	}
	if _, err := o.Confirm(ctx, token); err != nil || o.stateOf(stranger) != MemberActive {
		t.Fatal(err, o.stateOf(stranger))
	}
	for _, invalid := range []string{expired, token, "", "-", o.list.token(o.secretOf(reader)), mesh.ID{1}.String() + token[32:]} {
		if _, err := o.Confirm(ctx, invalid); !errors.Is(err, ErrInvalidToken) {
			t.Errorf("Confirm(%q): %v", invalid, err)
		}
	}
}

func TestWhoMaySubscribe(t *testing.T) {
	o := newOffice(t, PolicyMembers)
	other, err := o.Create(t.Context(), "other@company.test", "", Settings{})
	o.must(err)
	addresses := []string{moderator, stranger, news, other.Address, "news+owner@company.test", "unknown@company.test", "a@[192.0.2.1]",
		"a\r\nb@example.net"}
	for setting, want := range map[Subscription][]string{
		SubscriptionAnyone: {moderator, stranger}, SubscriptionColleagues: {moderator}, SubscriptionClosed: nil,
	} {
		l, err := o.Change(t.Context(), news, Settings{Subscription: &setting})
		o.must(err)
		got := slices.DeleteFunc(slices.Clone(addresses), func(a string) bool { return o.Subscribe(t.Context(), l, a) != nil })
		if !slices.Equal(got, want) {
			t.Errorf("%s: %q", setting, got)
		}
	}
}

func TestSubscribingCannotFloodAStranger(t *testing.T) {
	o := newOffice(t, PolicyMembers)
	for _, variant := range []string{stranger, stranger, "Stranger+1@example.net", "stran.ger@EXAMPLE.net"} {
		o.must(o.Subscribe(t.Context(), o.list, variant))
	}
	o.takeToken(stranger, ConfirmPath)
	for _, c := range []struct {
		format string
		want   int
	}{{"user%d@example.org", requestsPerDomainPerHour}, {"user@example%d.org", requestsPerHour}} {
		o.now = o.now.Add(time.Hour)
		for i := range c.want + 3 {
			if err := o.Subscribe(t.Context(), o.list, fmt.Sprintf(c.format, i)); errors.Is(err, ErrTooManyRequests) != (i >= c.want) {
				t.Fatalf("%s, request %d: %v", c.format, i, err)
			}
		}
		if _, notified := o.take(); len(notified) != c.want {
			t.Errorf("%s: %d messages", c.format, len(notified))
		}
	}
}

func TestARefusedRequestCanBeRepeated(t *testing.T) {
	o := newOffice(t, PolicyMembers)
	for i := range requestsPerDomainPerHour {
		o.must(o.Subscribe(t.Context(), o.list, fmt.Sprintf("user%d@example.net", i)))
	}
	o.deliver(o.fromOutside(stranger, "").to(subscribeTag))
	o.take()
	o.now = o.now.Add(time.Hour)
	o.deliver(o.fromOutside(stranger, "").to(subscribeTag))
	o.takeToken(stranger, ConfirmPath)
}

func TestUnsubscribing(t *testing.T) {
	const automatic = "Auto-Submitted: auto-replied\r\n"
	const appleMail = automatic + "X-Apple-Unsubscribe: true\r\n"
	for name, unsubscribe := range map[string]func(*office){
		"proven message": func(o *office) { o.deliver(o.fromOutside(reader, "").to(unsubscribeTag)) },
		"Apple Mail":     func(o *office) { o.deliver(o.fromOutside(reader, appleMail).to(unsubscribeTag)) },
		"automatic message to the personal address": func(o *office) {
			o.deliver(o.fromOutside(reader, automatic).unproven().to(unsubscribePrefix + o.secretOf(reader)))
		},
		"personal address": func(o *office) {
			o.deliver(o.fromOutside(stranger, "").unproven().to(unsubscribePrefix + o.secretOf(reader)))
		},
		"unproven message, then the link": func(o *office) {
			for range 2 {
				o.deliver(o.fromOutside(reader, "").unproven().to(unsubscribeTag))
			}
			token := o.takeToken(reader, UnsubscribePath)
			_, err := o.CheckUnsubscribe(t.Context(), token)
			o.must(err)
			_, err = o.Unsubscribe(t.Context(), token)
			o.must(err)
		},
	} {
		o := newOffice(t, PolicyMembers)
		if unsubscribe(o); o.stateOf(reader) != "" || o.stateOf(colleague) != MemberActive {
			t.Errorf("%s: the member is %q", name, o.stateOf(reader))
		}
		o.wantOptOuts(reader)
	}
	o := newOffice(t, PolicyMembers)
	if o.deliver(o.fromOutside(colleague, "").unproven().to(unsubscribeTag)); o.stateOf(colleague) != MemberActive || len(o.queued) > 0 {
		t.Error("a forged message has an effect")
	}
	o.deliver(o.fromOutside(reader, automatic).to(unsubscribeTag))
	o.deliver(o.signedIn(colleague).forwarded("").to(unsubscribeTag))
	if o.deliver(o.fromOutside(reader, appleMail)); o.stateOf(reader) == "" || o.stateOf(colleague) == "" || len(o.queued) > 0 {
		t.Error("an automatic reply or a forwarded message has an effect")
	}
	if o.deliver(o.signedIn(colleague).to(unsubscribeTag)); o.stateOf(colleague) != "" {
		t.Error("a colleague cannot unsubscribe")
	}
}

func TestMembersOfAGroupMayPost(t *testing.T) {
	o := newOffice(t, PolicyMembers)
	o.host.Apply(&domain.PutGroup{Group: domain.Group{ID: mesh.ID{9}, Address: "team@company.test",
		Members: []domain.Target{{Address: stranger}}}})
	_, err := o.AddMembers(t.Context(), o.list, []string{"team@company.test"})
	if o.must(err); o.deliver(o.fromOutside(stranger, "")) != archiveFolder {
		t.Errorf("held: %+v", o.held())
	}
}

func TestAddingIsAllOrNothing(t *testing.T) {
	o := newOffice(t, PolicyMembers)
	var many []string
	for i := range MaxMembers - 1 {
		many = append(many, fmt.Sprintf("member%d@example.net", i))
	}
	for _, addresses := range [][]string{{stranger, "not an address@"}, {stranger, "NEWS+x@company.test"}, many} {
		if _, err := o.AddMembers(t.Context(), o.list, addresses); err == nil || o.stateOf(addresses[0]) != "" {
			t.Errorf("%q: %v", addresses[:2], err)
		}
	}
	if added, err := o.AddMembers(t.Context(), o.list, append(many[1:], "READER@example.net", many[1])); err != nil ||
		added.Changed != MaxMembers-2 {
		t.Errorf("added %d: %v", added.Changed, err)
	}
}

// A person may write to any of these addresses, and a bounce is recognized by header fields that anyone can set.
func TestCommandsAndBouncesAreStored(t *testing.T) {
	const failure, delay = "Subject: Undeliverable\r\n", "From: postmaster@example.net\r\nSubject: Delayed\r\n"
	for name, message := range map[string]func(*office) *incoming{
		"subscribe":        func(o *office) *incoming { return o.fromOutside(stranger, "").to(subscribeTag) },
		"unsubscribe":      func(o *office) *incoming { return o.fromOutside(reader, "").to(unsubscribeTag) },
		"unproven":         func(o *office) *incoming { return o.fromOutside(reader, "").unproven().to(unsubscribeTag) },
		"personal address": func(o *office) *incoming { return o.fromOutside(reader, "").to(unsubscribePrefix + o.secretOf(reader)) },
		"failure":          func(o *office) *incoming { return o.fromOutside(reader, failure).to(bouncePrefix + o.secretOf(reader)) },
		"delay":            func(o *office) *incoming { return o.fromOutside(reader, delay).to(bouncePrefix + o.secretOf(reader)) },
	} {
		o := newOffice(t, PolicyAnyone)
		if folder := o.deliver(message(o)); folder != NotSentFolder || o.count(NotSentFolder) != 1 {
			t.Errorf("%s: the message is in %q", name, folder)
		}
	}
}
