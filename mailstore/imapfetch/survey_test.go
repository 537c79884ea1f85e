package imapfetch_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"posthouse/mailstore"
	"posthouse/mailstore/imapfetch"
)

func TestSurveyCountsWhatAnImportCopies(t *testing.T) {
	long := strings.Repeat("long ", 300) + "name"
	large := strings.Replace(listing(4, ""), "14", "2000000", 1)
	gmail := ordinary.with(oldServer{
		"LIST":                               listOf("/", `\All All Mail`, "INBOX", `\Flagged Starred`, "Projects", long) + "* LIST () \"/\"\r\n",
		`EXAMINE "All Mail"`:                 "* 4 EXISTS\r\n* OK [UIDVALIDITY 7] stays\r\n",
		`"All Mail" UID FETCH 1:*`:           listing(1, "") + listing(2, "") + listing(3, "") + large,
		`"All Mail" UID FETCH 1:3 (UID BODY`: text(1) + text(2) + text(3),
	})
	directAndRelayed(t, "Gmail", func(t *testing.T, route func(*imapfetch.Fetcher, imapfetch.Source) imapfetch.Source) {
		here := newOffice(t)
		f := here.from(oldHost, gmail)
		s, err := f.Survey(t.Context(), route(f, petr()))
		here.must(err)
		want := []imapfetch.SurveyFolder{{Source: "INBOX", Messages: 2, Bytes: 28}, {Source: "Projects", Messages: 2, Bytes: 28},
			{Source: "All Mail", Use: mailstore.Archive, Messages: 1, Bytes: 14}}
		if d := cmp.Diff(want, s.Folders); d != "" || s.Bytes != 70 || len(here.all()) != 0 {
			t.Error(d, s.Bytes)
		}
		if len(s.LeftOut) != 3 {
			t.Fatalf("%+v", s.LeftOut)
		}
		for i, reason := range []string{"unreadable name", "name not allowed", "maximum message size of 1 MB"} {
			if x := s.LeftOut[i]; !strings.Contains(x.Reason, reason) || !x.IsPermanent {
				t.Errorf("%+v, want %q", x, reason)
			}
		}
		here.must(f.Mailbox(t.Context(), route(f, petr()), here.box, func(imapfetch.Progress) {}))
		if got := here.subjects(); len(got) != s.Messages {
			t.Errorf("the survey counted %d messages, but the import copied %q", s.Messages, got)
		}
	})
}

func TestSurveySurvivesLostConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here := newOffice(t)
		server := ordinary.with(oldServer{"LIST": listOf("/", "INBOX", "Damaged", "Last"), `EXAMINE "Damaged"`: "* BYE crashed\r\n<END>"})
		drops := []oldServer{{"LIST": "<END>"}, {"LOGIN": "<END>"}, {"UID FETCH 1:*": listing(1, "") + "<END>"}}
		s, err := imapfetch.New(here.changingServer(func(n int) oldServer {
			if n < len(drops) {
				return server.with(drops[n])
			}
			return server
		})).Survey(t.Context(), petr())
		if err != nil || s.Messages != 4 || len(s.LeftOut) != 1 || s.LeftOut[0].IsPermanent || !strings.Contains(s.LeftOut[0].Reason, "crashed") {
			t.Errorf("%+v, %v", s, err)
		}
	})
}

func TestFirstSignInSurvivesLostConnections(t *testing.T) {
	for name, drop := range map[string]oldServer{"greeting": {"GREETING": "<END>"}, "login": {"LOGIN": "<END>"}} {
		directAndRelayed(t, name, func(t *testing.T, route func(*imapfetch.Fetcher, imapfetch.Source) imapfetch.Source) {
			here := newOffice(t)
			newFetcher := func() *imapfetch.Fetcher {
				return imapfetch.New(here.changingServer(func(n int) oldServer {
					if n < 2 {
						return ordinary.with(drop)
					}
					return ordinary
				}))
			}
			f := newFetcher()
			if s, err := f.Survey(t.Context(), route(f, petr())); err != nil || s.Messages != 2 {
				t.Errorf("the survey found %+v: %v", s, err)
			}
			f = newFetcher()
			if r, err := f.Add(t.Context(), route(f, petr()), here.box, func(imapfetch.Progress) {}); err != nil || r.Copied != 2 {
				t.Errorf("the import copied %d messages: %v", r.Copied, err)
			}
		})
	}
}
