package sendercheck

import (
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/users/sharing"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
	"posthouse/transport"
	"posthouse/transport/filter"
)

func TestABranchNamesOnlyItsOwnSenders(t *testing.T) {
	withWorld(t, func(w *world) {
		for header, want := range map[string]string{
			"From: Petr <PETR@Company.Test>":                       "",
			"From: petr+shop@company.test":                         "",
			"From: postmaster@company.test":                        "",
			"From: root@company.test":                              "",
			"From: backup@plzen.company.test":                      "",
			"From: joe@example.net":                                "",
			"From: boss@company.test":                              boss,
			"FROM : BOSS@COMPANY.TEST":                             boss,
			"From: bara@company.test":                              bara,
			"From: boss+x@company.test":                            "boss+x@company.test",
			"From: petr@plzen.company.test":                        "",
			"From: boss@plzen.company.test":                        "boss@plzen.company.test",
			"From: boss@company.test。":                             "boss@company.test。",
			"From: ceo@company.test":                               "ceo@company.test",
			"From: boss@mail.company.test":                         "boss@mail.company.test",
			"From: boss@ｃompany.test":                              "boss@ｃompany.test",
			"From: petr@company.test, boss@company.test":           boss,
			"From: Board: boss@company.test;":                      boss,
			"From: boss@company.test, bara@company.test":           bara + ", " + boss,
			"From: petr@company.test\r\nFrom: boss@company.test":   boss,
			"From: petr@company.test\r\nSender: boss@company.test": boss,
			"Resent-From: boss@company.test":                       boss,
			"no field\r\nFrom: boss@company.test":                  boss,
			"X: y\n\nFrom: boss@company.test":                      boss,
			"X: y\rFrom: boss@company.test":                        unreadable,
		} {
			w.expectHeld(header, newMessage(header), want)
		}

		padded := strings.Repeat("X: padding\r\n", mime.MaxHeaderSize/10) + "From: " + boss
		w.expectHeld("a large header", newMessage(padded), unreadable)
	})
}

func TestAnUnusualFromHidesNoColleague(t *testing.T) {
	const encoded = "=?utf-8?q?boss=40company.test=00?="
	withWorld(t, func(w *world) {
		for _, tc := range []struct{ from, want string }{
			{`"\"Novak, Petr\"" <petr@company.test>`, ""},
			{"Novak, Petr <petr@company.test>", ""},
			{"'petr@company.test' <petr@company.test>", ""},
			{"Petr @company.test <petr@company.test>", ""},
			{"petr@company.test (for boss@company.test)", ""},
			{"=?windows-1250?q?Nov=E1k_for_boss=40company.test?=\r\n <petr@company.test>", ""},
			{"boss(petr@company.test)@company.test", boss},
			{"<petr@company.test> <boss@company.test>", boss},
			{"boss@company.test <petr@company.test>", boss},
			{"boss@company.test: petr@company.test;", boss},
			{"boss@company.test@example.net", boss},
			{"boss@company.test\x00.example.net", boss},
			{`"boss@company.test"`, boss},
			{"=?utf-8?q?Boss_=3Cboss=40company.test=3E?=", boss},
			{`"Joe <joe@example.net>"@company.test`, "joe <joe@example.net>@company.test"},
			{encoded + "@plzen.company.test", encoded + "@plzen.company.test"},
			{"petr+" + encoded + "@company.test", "petr+" + encoded + "@company.test"},
			{"<petr@company.test>" + strings.Repeat(" x\r\n", mime.MaxValue) + " <boss@company.test>", unreadable},
		} {
			w.expectHeld(tc.from[:min(len(tc.from), 80)], newMessage("From: "+tc.from), tc.want)
		}
	})
}

func TestASubaddressOfAnAliasBelongsToItsUser(t *testing.T) {
	withWorld(t, func(w *world) {
		w.hq.Apply(&domain.UpdateUser{User: w.hq.User("petr").ID, Aliases: &[]string{"sales@company.test"}})
		w.expectHeld("the tagged alias", writtenBy("sales+fair@company.test"), "")
		w.expectHeld("the user's name as a tag", writtenBy("boss+petr@company.test"), "boss+petr@company.test")
	})
}

func TestTheNullSenderNeitherFailsNorExempts(t *testing.T) {
	withWorld(t, func(w *world) {
		for author, want := range map[string]string{petr: "", "postmaster@company.test": "", boss: boss} {
			m := writtenBy(author)
			m.env.From = ""
			w.expectHeld("an automatic reply from "+author, m, want)
		}
	})
}

func TestTheEnvelopeOfABranchProvesNothing(t *testing.T) {
	withWorld(t, func(w *world) {
		m := writtenBy(petr)
		m.env.From = boss
		w.expectHeld("the envelope sender", m, boss)

		m = writtenBy(petr)
		m.env.List = boss
		w.expectHeld("the list", m, boss)

		m = writtenBy(boss).forwarded()
		m.env.Origin = transport.OriginOutside
		m.env.Proven = true
		m.env.Unverified = transport.UnverifiedSender{Address: petr, Office: w.brno.ID}
		w.expectHeld("a pretended forward", m, boss)

		m = writtenBy(petr)
		m.env.Origin = transport.OriginDevice
		m.env.EntryNode = w.hq.ID
		if entry := w.plzen.relay(w.hq, m, colleague).env.EntryNode; entry != w.plzen.ID {
			t.Errorf("the message passes for one from a device at %s", entry)
		}

		w.allowed = boss
		w.expectHeld("an allowed sender", writtenBy(boss), "")
		w.expectHeld("another beside it", newMessage("From: "+boss+", "+bara), bara)
	})
}

func TestRightsCountAndOutlastTheirEnd(t *testing.T) {
	const shop = "shop@company.test"
	for name, grant := range map[string]func(w *world) (withdraw domain.Body){
		"a shared mailbox": func(w *world) domain.Body {
			box := w.hq.AddUser("shop")
			shared := sharing.Mailbox{Members: []mesh.ID{w.hq.User("petr").ID}}
			w.hq.Apply(&domain.UpdateUser{User: box.ID, Attributes: shared.Attributes()})
			return &domain.UpdateUser{User: box.ID, Attributes: sharing.Mailbox{}.Attributes()}
		},
		"an assistant": func(w *world) domain.Body {
			manager := w.hq.AddUser("shop")
			name := sharing.OnBehalfAttribute.Name
			w.hq.Apply(&domain.UpdateUser{User: manager.ID, Attributes: map[string]string{name: sharing.FormatIDs([]mesh.ID{w.hq.User("petr").ID})}})
			return &domain.UpdateUser{User: manager.ID, Attributes: map[string]string{name: ""}}
		},
		"a renamed user": func(w *world) domain.Body {
			return &domain.UpdateUser{User: w.plzen.AddUser("shop").ID, Address: new("store@company.test")}
		},
		"a deleted user": func(w *world) domain.Body {
			return &domain.DeleteUser{User: w.plzen.AddUser("shop").ID}
		},
		"a device": func(w *world) domain.Body {
			device := domain.Device{ID: identity.NewID(), Name: "till", Node: w.plzen.ID, CIDR: "10.0.0.7/32", Senders: []string{shop}}
			w.hq.Apply(&domain.PutDevice{Device: device})
			return &domain.DeleteDevice{ID: device.ID}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withWorld(t, func(w *world) {
				withdraw := grant(w)
				w.expectHeld("with the right", writtenBy(shop), "")
				if w.brno.relay(w.hq, writtenBy(shop), customer).env.Unverified.IsZero() {
					t.Error("another branch has the right too")
				}

				w.hq.Apply(withdraw)
				w.hq.restart()
				time.Sleep(addressGrace - time.Hour)
				w.expectHeld("from the queue", writtenBy(shop), "")

				time.Sleep(2 * time.Hour)
				w.expectHeld("after the grace period", writtenBy(shop), shop)
			})
		})
	}
}

func TestTheCheckBeginsWithTheLastUpdate(t *testing.T) {
	withWorld(t, func(w *world) {
		report := func(o *office, level uint32) {
			w.hq.Apply(&domain.ReportVersion{Node: o.ID, Version: "1", Level: level})
			w.hq.notice()
		}
		report(w.plzen, checkLevel-1)
		w.expectHeld("a branch that reports an older version", writtenBy(boss), boss)

		report(w.hq, checkLevel-1)
		report(w.plzen, checkLevel)
		queued := writtenBy(boss)
		w.expectHeld("with an older candidate", queued, "")

		time.Sleep(time.Minute)
		report(w.hq, checkLevel)
		w.expectHeld("queued before the update", queued, "")
		w.expectHeld("written after it", writtenBy(boss), boss)

		time.Sleep(updateGrace)
		w.expectHeld("dated back", queued, boss)
	})
}

func TestAnOfficeThatIsBehindDefersAnUnknownSender(t *testing.T) {
	withWorld(t, func(w *world) {
		m := writtenBy("new@company.test")
		body := w.hq.draft(m.text)
		defer body.Discard()
		applied, _ := w.hq.State.Applied()

		_, err := w.hq.s.Check(t.Context(), w.plzen.ID, applied+1, &m.env, colleague, body)
		if err == nil || !transport.AsFault(err).Temporary() || len(w.marked) > 0 {
			t.Errorf("error %v, marked %v", err, w.marked)
		}
	})
}

func TestAHomeMarksMailAsExternal(t *testing.T) {
	withWorld(t, func(w *world) {
		m := writtenBy(boss)
		m.text = "Authentication-Results: hq.company.test;\r\n\tdmarc=pass header.from=company.test\r\n" + m.text
		m.env.Proven = true
		m = w.plzen.relay(w.hq, m, colleague)

		var header []access.Field
		for f := range mime.Fields([]byte(m.text)) {
			header = append(header, access.Field{Name: string(f.Name), Value: string(f.Value)})
		}
		isOffice := func(host string) bool { return host == "hq.company.test" }
		isAuthenticated, isKnown := access.Provenance(header, isOffice)
		if isAuthenticated || !isKnown || access.IsSystemGenerated(header) || access.VerifiedDomain(header, isOffice) != "" {
			t.Errorf("the webmail trusts:\n%s", m.text)
		}

		author := []mime.Address{{Mailbox: "boss", Host: "company.test"}}
		isProven, isForged := filter.Sender(&m.env, author, []byte(m.text), isOffice)
		if isProven || !isForged || m.env.Login != "" {
			t.Errorf("a list trusts %+v", m.env)
		}

		want := transport.UnverifiedSender{Address: boss, Office: w.plzen.ID}
		if !strings.HasSuffix(m.text, "Subject: [Unverified sender] Pay\r\n\r\nToday\r\n") || !slices.Contains(w.marked, want) {
			t.Errorf("reported %v for:\n%s", w.marked, m.text)
		}

		// The mark survives two forwards, even if the second office removes it from the envelope.
		m = w.hq.relay(w.brno, m.forwarded(), colleague).forwarded()
		m.env.Unverified = transport.UnverifiedSender{}
		m = w.brno.relay(w.hq, m, colleague)
		if m.env.Unverified != want || strings.Count(m.text, "[Unverified sender]") != 1 {
			t.Errorf("forwarded with %+v:\n%s", m.env.Unverified, m.text)
		}
	})
}

func TestAVisitorsOwnCopySaysWhereItWasSent(t *testing.T) {
	withWorld(t, func(w *world) {
		m := writtenBy(boss)
		m.env.Origin = transport.OriginLocal
		m.env.EnvID = sharing.OwnCopyEnvID
		to := func(name string) []transport.Recipient {
			return []transport.Recipient{{Mailbox: w.hq.User(name).Mailbox}}
		}

		own := w.plzen.relay(w.hq, m, to("boss"))
		isTrusted := own.env.Login != "" || own.env.Unverified.IsZero()
		if !strings.Contains(own.text, "Subject: [Sent in your name at plzen] Pay") || isTrusted || len(w.marked) > 0 {
			t.Errorf("reported %v for %+v", w.marked, own)
		}

		other := w.plzen.relay(w.brno, m, to("bara"))
		if !strings.Contains(other.text, "Subject: [Unverified sender] Pay") || len(w.marked) != 1 {
			t.Errorf("reported %v for %+v", w.marked, other)
		}
	})
}

func TestWhatABranchMayWrite(t *testing.T) {
	withWorld(t, func(w *world) {
		for address, want := range map[string]bool{petr: true, "joe@example.net": true, boss: false} {
			if w.plzen.s.MayUse(address) != want || !w.hq.s.MayUse(address) {
				t.Errorf("%s: want %t at the branch, and true at the head office", address, want)
			}
		}
	})
}
