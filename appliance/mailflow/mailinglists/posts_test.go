package mailinglists

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/takeover"
	"posthouse/mailstore/rows"
	"posthouse/transport"
)

func TestPostingRules(t *testing.T) {
	outside := func(from, header string) func(*office) *incoming {
		return func(o *office) *incoming { return o.fromOutside(from, header) }
	}
	unproven := func(from, header string) func(*office) *incoming {
		return func(o *office) *incoming { return o.fromOutside(from, header).unproven() }
	}
	signedIn := func(user string) func(*office) *incoming {
		return func(o *office) *incoming { return o.signedIn(user) }
	}
	forwarded := func(user, header string) func(*office) *incoming {
		return func(o *office) *incoming { return o.signedIn(user).forwarded(header) }
	}
	onlyDKIM := func(from, header string) func(*office) *incoming {
		_, host := splitAddress(from)
		return unproven(from, "Authentication-Results: hq.company.test;\r\n dmarc=pass header.from="+host+"\r\n"+header)
	}
	const toOthers, toList = "To: <" + stranger + ">\r\n", "To: <" + stranger + ">\r\nCc: <NEWS@company.test>\r\n"
	const dmarcFails = "Authentication-Results: hq.company.test;\r\n dmarc=fail header.from=example.net\r\n"
	for _, c := range []struct {
		name     string
		policy   Policy
		message  func(*office) *incoming
		folder   string
		reason   Reason
		notified []string
	}{
		{"stranger", PolicyAnyone, unproven(stranger, ""), archiveFolder, "", nil},
		{"forged colleague", PolicyAnyone, unproven(moderator, ""), HeldFolder, ReasonUnverified, []string{moderator}},
		{"DMARC fails", PolicyAnyone, unproven(reader, dmarcFails), HeldFolder, ReasonUnverified, []string{moderator}},
		{"two authors", PolicyAnyone, outside(reader, "From: <a@example.org>\r\n"), HeldFolder, ReasonUnverified, []string{moderator}},
		{"junk", PolicyAnyone, func(o *office) *incoming { return o.fromOutside(reader, "").junk() }, HeldFolder, ReasonJunk, nil},
		{"bulk", PolicyAnyone, unproven(stranger, "Precedence: bulk\r\n"), HeldFolder, ReasonAutomatic, []string{moderator}},
		{"own List-Id", PolicyAnyone, outside(reader, "List-Id: News <NEWS.company.test>\r\n"), NotSentFolder, "", nil},
		{"through another list", PolicyAnyone, outside(reader, "X-Loop: <news.company.test>\r\n"), NotSentFolder, "", nil},
		{"many hops", PolicyAnyone, outside(reader, strings.Repeat("Received: by x\r\n", maxReceived)), NotSentFolder, "", nil},
		{"vacation", PolicyAnyone, outside(reader, "Auto-Submitted: auto-replied\r\n"), NotSentFolder, "", nil},
		{"null sender", PolicyAnyone, func(o *office) *incoming {
			m := o.fromOutside(reader, "")
			m.env.From = ""
			return m
		}, NotSentFolder, "", nil},
		{"member", PolicyMembers, outside("Reader@Example.net", ""), archiveFolder, "", nil},
		{"colleague", PolicyMembers, signedIn(colleague), archiveFolder, "", nil},
		{"unproven member", PolicyMembers, unproven(reader, ""), HeldFolder, ReasonUnverified, []string{moderator}},
		{"non-member", PolicyMembers, outside(stranger, ""), HeldFolder, ReasonNotMember, []string{moderator, stranger}},
		{"unproven non-member", PolicyMembers, unproven(stranger, ""), HeldFolder, ReasonNotMember, []string{moderator}},
		{"moderator", PolicyModerated, signedIn(moderator), archiveFolder, "", nil},
		{"moderated member", PolicyModerated, signedIn(colleague), HeldFolder, ReasonModerated, []string{moderator, colleague}},
		{"sign-in that a relay has removed", PolicyModerated, func(o *office) *incoming {
			m := o.signedIn(moderator)
			m.env.Login = ""
			return m
		}, HeldFolder, ReasonUnverified, []string{moderator}},
		{"moderator's private mail, forwarded by a rule", PolicyModerated, forwarded(moderator, toOthers), HeldFolder, ReasonForwarded,
			[]string{moderator}},
		{"forwarded copy of a post", PolicyModerated, forwarded(moderator, toList), archiveFolder, "", nil},
		{"forwarded to an open list", PolicyAnyone, forwarded(colleague, toOthers), archiveFolder, "", nil},
		{"moderator's signed mail, replayed", PolicyModerated, onlyDKIM(moderator, toList), HeldFolder, ReasonForwarded, []string{moderator}},
		{"member's signed mail, replayed", PolicyMembers, onlyDKIM(reader, toOthers), HeldFolder, ReasonForwarded, []string{moderator}},
		{"member's signed post", PolicyMembers, onlyDKIM(reader, toList), archiveFolder, "", nil},
		{"to the owner", PolicyModerated, func(o *office) *incoming { return o.fromOutside(stranger, "").to("Owner") }, NotSentFolder, "",
			[]string{moderator}},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := newOffice(t, c.policy)
			m := c.message(o)
			for range 2 { // the second is a repeated delivery, after a move to an office whose queue is new
				if folder := o.deliver(m); folder != c.folder || o.count(folder) != 1 {
					t.Errorf("the message is one of %d in %q", o.count(folder), folder)
				}
				clear(o.accepted)
			}
			posts, notified := o.take()
			if isSent := c.folder == archiveFolder; len(posts) > 1 || isSent != (len(posts) == 1) || !slices.Equal(notified, c.notified) {
				t.Errorf("%d posts, notices to %q", len(posts), notified)
			}
			if held := o.held(); c.reason == "" && len(held) != 0 || c.reason != "" && (len(held) != 1 || held[0].Reason != c.reason) {
				t.Errorf("held: %+v", held)
			}
		})
	}
}

func TestSenderWithAnUnquotedComma(t *testing.T) {
	const dmarcFails = "Authentication-Results: hq.company.test;\r\n dmarc=fail header.from=example.net\r\n"
	o := newOffice(t, PolicyAnyone)
	post := func(name string, m *incoming) string {
		m.text = strings.Replace(m.text, "From: Joe", "From: "+name, 1)
		return o.deliver(m)
	}

	folder := post("Horka, Jitka", o.fromOutside(reader, ""))
	posts, _ := o.take()
	if folder != archiveFolder || len(posts) != 1 || !strings.Contains(posts[0].text, "\r\nFrom: \"Horka, Jitka via ") {
		t.Errorf("the post is in %q, and was sent as %+v", folder, posts)
	}

	post("Horka, Jitka", o.fromOutside(reader, "").unproven())
	if held := o.held(); len(held) != 1 || held[0].From != reader || held[0].FromName != "Horka, Jitka" {
		t.Errorf("an unproven post is held as %+v", held)
	}
	if post("Horka, Jitka", o.fromOutside(reader, dmarcFails)) != HeldFolder {
		t.Error("a post that fails DMARC is not held")
	}
	if post(moderator+", Jitka", o.fromOutside(reader, "")) != HeldFolder {
		t.Error("a post with two addresses is not held")
	}
}

func TestAPostThatWasSentBeforeACrashIsNotHeld(t *testing.T) {
	o := newOffice(t, PolicyMembers)
	m := o.fromOutside(reader, "")
	o.crashesAfterSend = true
	if _, err := o.try(m); !errors.Is(err, errCrash) {
		t.Fatal(err)
	}
	o.must(o.RemoveMembers(t.Context(), o.list, []string{reader}))
	if folder := o.deliver(m); folder != archiveFolder || len(o.queued) != 1 {
		t.Errorf("the post is in %s, and %d messages are queued", folder, len(o.queued))
	}
}

func TestModeration(t *testing.T) {
	o, ctx := newOffice(t, PolicyModerated), t.Context()
	approved, rejected, unproven := o.fromOutside(reader, ""), o.fromOutside(reader, ""), o.fromOutside(stranger, "").unproven()
	interrupted, expired := o.fromOutside(reader, ""), o.fromOutside(reader, "")
	for _, m := range []*incoming{rejected, unproven, approved, interrupted, expired} {
		o.deliver(m)
	}
	o.take()

	o.must(o.Approve(ctx, o.list, approved.env.ID))
	o.must(o.Reject(ctx, o.list, rejected.env.ID, "Off topic."))
	o.must(o.Reject(ctx, o.list, unproven.env.ID, "This would be backscatter."))
	posts, notified := o.take()
	if len(posts) != 1 || !strings.HasSuffix(posts[0].text, "\r\n\r\nText of "+approved.env.ID.String()+"\r\n") ||
		!slices.Equal(notified, []string{reader}) {
		t.Fatalf("posts: %+v, notices to %q", posts, notified)
	}
	for _, m := range []*incoming{approved, rejected} {
		if o.deliver(m); !errors.Is(o.Approve(ctx, o.list, m.env.ID), ErrNotHeld) {
			t.Error("a post can be decided twice")
		}
	}

	o.crashesAfterSend = true
	if err := o.Approve(ctx, o.list, interrupted.env.ID); !errors.Is(err, errCrash) {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(o.held(), func(p HeldPost) bool { return p.ID == interrupted.env.ID && p.MayBeSent }) {
		t.Errorf("no warning: %+v", o.held())
	}
	if err := o.Reject(ctx, o.list, interrupted.env.ID, "Too late."); !errors.Is(err, ErrAlreadySent) {
		t.Errorf("rejecting a post that was sent: %v", err)
	}

	o.now = o.now.Add(HeldLifetime + time.Hour)
	o.must(o.cleanUp(ctx, o.list))
	if posts, notified = o.take(); len(posts) != 1 || !slices.Equal(notified, []string{reader}) {
		t.Errorf("%d posts, notices to %q", len(posts), notified)
	}
	got := []int{len(o.held()), o.count(HeldFolder), o.count(archiveFolder), o.count(NotSentFolder)}
	if !slices.Equal(got, []int{0, 0, 2, 3}) {
		t.Errorf("held rows, and messages that are held, archived and not sent: %v", got)
	}
}

func TestAFloodOfPostsIsBounded(t *testing.T) {
	o := newOffice(t, PolicyModerated)
	for range maxHeldJunk + 1 {
		o.deliver(o.fromOutside(stranger, "").junk())
	}
	for range announcementsPerDay + 5 {
		o.deliver(o.fromOutside(stranger, ""))
	}
	if _, notified := o.take(); len(notified) != announcementsPerDay+repliesPerDay || o.count(NotSentFolder) != 1 {
		t.Errorf("%d notices, %d posts not held", len(notified), o.count(NotSentFolder))
	}
	for _, want := range [][]string{{moderator}, nil} { // one reminder for the posts that were not announced
		o.now = o.now.Add(day)
		o.must(o.cleanUp(t.Context(), o.list))
		if _, notified := o.take(); !slices.Equal(notified, want) {
			t.Errorf("reminders to %q, want %q", notified, want)
		}
	}
}

func TestPostsFromBeforeAFailoverAreHeld(t *testing.T) {
	o := newOffice(t, PolicyAnyone)
	earlier := o.fromOutside(reader, "")
	o.now = o.now.Add(time.Minute)
	o.must(o.host.Rows.Update(t.Context(), part.SettingsRows(o.list.Mailbox), func(tx *rows.Tx) error {
		return takeover.Put(tx, o.list.Mailbox, &takeover.Record{Version: 2, At: o.now.Unix()})
	}))
	o.now = o.now.Add(time.Minute)
	o.deliver(earlier)
	o.deliver(o.fromOutside(reader, ""))
	posts, _ := o.take()
	if held := o.held(); len(posts) != 1 || len(held) != 1 || held[0].ID != earlier.env.ID || !held[0].MayBeSent {
		t.Errorf("%d posts, held: %+v", len(posts), held)
	}
}

func TestBounces(t *testing.T) {
	o := newOffice(t, PolicyAnyone)
	secret := o.secretOf(reader)
	bounce := func(secret, status, diagnostic string) (folder string) {
		m := o.fromOutside("", "").to(bouncePrefix + strings.ToUpper(secret))
		m.text = "From: <mailer-daemon@example.net>\r\nContent-Type: multipart/report; boundary=b\r\n\r\n--b\r\n\r\nSorry.\r\n--b\r\n" +
			"Content-Type: message/delivery-status\r\n\r\nReporting-MTA: dns; mx.example.net\r\n\r\nFinal-Recipient: rfc822; " + reader +
			"\r\nAction: failed\r\nStatus: " + status + "\r\nDiagnostic-Code: smtp; " + diagnostic + "\r\n--b--\r\n"
		return o.deliver(m)
	}
	for range SuspendAfterDays {
		o.now = o.now.Add(day)
		bounce(secret, "4.4.7", "timeout")
		bounce(secret, "5.7.1", "550 rejected")
		bounce(secret, "5.2.2", "552 over quota")
		bounce(secret, "5.0.0", "554 looks like SPAM")
		if folder := bounce(strings.Repeat("a", secretChars), "5.1.1", "forged"); folder != NotSentFolder {
			t.Errorf("a bounce without the secret is in %q", folder)
		}
	}
	for i, pause := range []time.Duration{0, day, bounceMemory + day, 0, 0, day, day} {
		if state := o.stateOf(reader); state != MemberActive {
			t.Fatalf("before bounce %d, the member is %s", i, state)
		}
		o.now = o.now.Add(pause)
		bounce(secret, "5.1.1", "550 No such user")
	}
	o.deliver(o.signedIn(colleague))
	posts, notified := o.take()
	if o.stateOf(reader) != MemberSuspended || len(notified) > 0 || len(posts[0].to) != 1 {
		t.Errorf("the member is %s; the post goes to %+v; notices to %q", o.stateOf(reader), posts[0].to, notified)
	}
	if o.must(o.ResumeMembers(t.Context(), o.list, []string{reader})); o.secretOf(reader) != secret {
		t.Error("the member's links have changed")
	}
}

func TestPersonalFields(t *testing.T) {
	o := newOffice(t, PolicyAnyone)
	secret, env := o.secretOf(reader), &transport.Envelope{List: news}
	for bounces, want := range map[string]string{
		"news+b-" + secret + "@company.test": "List-Unsubscribe: <https://mail.company.test/lists/unsubscribe/" + o.list.token(secret) +
			">,\r\n <mailto:news+u-" + secret + "@company.test?subject=unsubscribe>\r\nList-Unsubscribe-Post: List-Unsubscribe=One-Click\r\n",
		colleague: "List-Unsubscribe: <mailto:news+unsubscribe@company.test?subject=unsubscribe>\r\n",
	} {
		if got := o.UnsubscribeFields(env, &transport.Recipient{Bounces: bounces}); string(got) != want {
			t.Errorf("%s: %q", bounces, got)
		}
		if got := o.UnsubscribeFields(&transport.Envelope{}, &transport.Recipient{Bounces: bounces}); got != nil {
			t.Errorf("other mail gets %q", got)
		}
	}
}

func TestForbiddenForwardingIsHeldAtTheHome(t *testing.T) {
	o := newOffice(t, PolicyAnyone)
	expect := func(m *incoming, want string) {
		t.Helper()
		if got := o.deliver(m); got != want {
			t.Errorf("the post is in %q, want %q", got, want)
		}
	}
	expect(o.fromOutside(stranger, "").forwarded(""), archiveFolder)
	o.forbidsForwarding = true
	expect(o.fromOutside(stranger, "Delivered-To: "+colleague+"\r\n"), archiveFolder)
	o.take()
	expect(o.fromOutside(stranger, "").forwarded(""), HeldFolder)
	if posts, _ := o.take(); len(posts) != 0 || o.held()[0].Reason != ReasonForwardingBan {
		t.Errorf("sent %v, held %+v", posts, o.held())
	}
	o.must(o.RemoveMembers(t.Context(), o.list, []string{reader}))
	expect(o.fromOutside(stranger, "").forwarded(""), archiveFolder)
}

func TestAListReplacesSendersThatItsOfficeMayNotUse(t *testing.T) {
	o := newOffice(t, PolicyAnyone)
	o.d.MayUse = func(string) bool { return false }
	post := o.signedIn(colleague)
	post.text = "Sender: <" + moderator + ">\r\n" + post.text
	o.deliver(post)

	posts, _ := o.take()
	if len(posts) != 1 {
		t.Fatalf("%d posts were sent", len(posts))
	}
	text := posts[0].text
	if !strings.Contains(text, "via News\" <"+news+">") || strings.Contains(text, "Sender:") {
		t.Errorf("the post is:\n%s", text)
	}
}
