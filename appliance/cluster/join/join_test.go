package join

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/users/passwords"
	"posthouse/mesh"
	"posthouse/mesh/identity"
)

// world is a Server and a Joiner that are connected by a pipe.
type world struct {
	door     *Server
	joiner   *Joiner
	token    identity.Token
	lines    []string
	failures []*Failure
	verdict  Verdict
	began    time.Time
	asked    []string // token or actor of each admission
	down     atomic.Bool
	ahead    time.Duration // how far the joiner's clock is off
	behind   error         // the error of Server.WaitUntilCaughtUp
	seen     mesh.KeyHash  // if set, the key that the joiner sees instead of the server's
	wrong    []string      // admin and address of each wrong password
}

func newWorld(t *testing.T) *world {
	t.Helper()
	key := func() *identity.Key {
		k, err := identity.Generate(rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	doorKey, joinKey := key(), key()
	tok, err := identity.NewToken(rand.Reader, []mesh.KeyHash{doorKey.Hash()})
	if err != nil {
		t.Fatal(err)
	}
	verifier, err := passwords.NewVerifier("right", rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	w := &world{token: tok, began: time.Now(), verdict: Verdict{Code: "admitted", Node: 42}}
	w.door = &Server{Key: doorKey, Name: "hq", SoftwareVersion: "1.0", DecoySecret: func() []byte { return []byte("x") }, Now: time.Now,
		RedirectHosts: func() string { return "" },
		RecordFailure: func(name string, from netip.Addr) time.Duration {
			w.wrong = append(w.wrong, name+" "+from.String())
			return time.Second
		},
		WaitUntilCaughtUp: func(context.Context) error { return w.behind },
		LookupToken:       func(p []byte) (mesh.ID, bool) { return mesh.ID{1}, bytes.Equal(p, tok.PublicKey()) },
		AdminVerifier: func(n string) string {
			if n == "admin@company.test" {
				return verifier
			}
			return ""
		},
		Admit: func(_ context.Context, k mesh.KeyHash, q *Request, _ netip.AddrPort, id mesh.ID, actor string) Verdict {
			if k != joinKey.Hash() || q.Name != "plzen" {
				t.Errorf("asked to admit %v %+v", k, q)
			}
			how := actor
			if !id.IsZero() {
				how = "token"
			}
			w.asked = append(w.asked, how)
			return w.verdict
		},
		FillResponse: func(a *Response) {
			a.UserCount, a.Domain, a.Peers = 214, "company.test", []Peer{{ID: 1, Name: "hq"}, {ID: 42, Name: "plzen"}}
		}}
	w.joiner = &Joiner{Key: joinKey, Now: func() time.Time { return time.Now().Add(w.ahead) }, NewRequest: func() Request {
		return Request{Node: 42, Name: "plzen", Host: "plzen.company.test", SoftwareVersion: "1.0"}
	},
		LookupSRV: func(_ context.Context, name string) ([]string, error) {
			if name == "company.test" {
				return []string{"hq.company.test:44337"}, nil
			}
			return nil, errors.New("no SRV")
		},
		LookupHost: func(_ context.Context, h string) ([]string, error) {
			if h == "hq.company.test" {
				return []string{"10.0.0.1"}, nil
			}
			return nil, errors.New("no such host")
		},
		Dial: func(ctx context.Context, addr string, _ HTTPS, expect func(mesh.KeyHash) error) (*Session, error) {
			if w.down.Load() || addr != "10.0.0.1:44337" {
				return nil, errors.New("timeout")
			}
			k := doorKey.Hash()
			if !w.seen.IsZero() {
				k = w.seen
			}
			if err := expect(k); err != nil {
				return nil, err
			}
			a, b := net.Pipe()
			go w.door.Serve(ctx, &Session{b, b.SetDeadline, nil, joinKey.Hash(), []byte("exporter"), ""}, netip.MustParseAddrPort("10.0.0.2:44337"))
			return &Session{a, a.SetDeadline, nil, k, []byte("exporter"), ""}, nil
		},
		OnProgress: func(l string) { w.lines = append(w.lines, l) }, OnFailure: func(f *Failure) { w.failures = append(w.failures, f) },
		SaveAddresses: func(string, []string) {}, LoadAddresses: func(string) []string { return nil }}
	return w
}

func TestJoinByTokenPasswordOrApproval(t *testing.T) {
	for _, tc := range []struct {
		name string
		in   func(*world) Intent
		how  string
	}{
		{"a token, by the own domain's SRV", func(w *world) Intent { return Intent{Target: w.token.Encode()} }, "token"},
		{"a token, at an address", func(w *world) Intent { return Intent{Target: w.token.Encode(), JoinAddresses: "10.0.0.1:44337"} }, "token"},
		{"a token, at a name that the DNS does not have yet, and its address", func(w *world) Intent {
			return Intent{Target: w.token.Encode(), JoinAddresses: "new.company.test,10.0.0.1"}
		}, "token"},
		{"an admin's password", func(*world) Intent {
			return Intent{Target: "hq.company.test", Admin: "admin@company.test", Password: "right"}
		}, "admin@company.test"},
		{"a name alone, once approved", func(*world) Intent { return Intent{Target: "company.test"} }, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				a, err := w.joiner.Run(t.Context(), tc.in(w))
				if err != nil || a.Node != 42 || len(a.Peers) != 2 {
					t.Fatalf("%+v, %v, %v", a, err, w.failures)
				}
				if len(w.asked) != 1 || w.asked[0] != tc.how {
					t.Errorf("admitted by %q", w.asked)
				}
				if last := w.lines[len(w.lines)-1]; !strings.HasPrefix(last, "offices in the company: 2 … joined in 0.0 s") {
					t.Errorf("last line %q", last)
				}
			})
		})
	}
}

func TestFailureCodes(t *testing.T) {
	for _, tc := range []struct {
		name, code string
		set        func(*world) Intent
	}{
		{"a name that does not exist", "join.dns", func(*world) Intent { return Intent{Target: "nowhere.test"} }},
		{"a name that does not exist yet, and an address that does not answer", "join.dns", func(w *world) Intent {
			return Intent{Target: w.token.Encode(), JoinAddresses: "new.company.test,10.0.0.9"}
		}},
		{"nobody answers", "join.unreachable", func(w *world) Intent { w.down.Store(true); return Intent{Target: "company.test"} }},
		{"a clock that is three days off", "join.clock", func(w *world) Intent {
			w.ahead, w.verdict = -72*time.Hour, Verdict{Code: "join.pending", Text: "It waits."}
			return Intent{Target: "company.test"}
		}},
		{"the node itself", "join.self", func(w *world) Intent { w.seen = w.joiner.Key.Hash(); return Intent{Target: "company.test"} }},
		{"another mesh than the token's", "join.fingerprint", func(w *world) Intent { w.seen[0] = 1; return Intent{Target: w.token.Encode()} }},
		{"a mistyped token", "join.token", func(w *world) Intent { return Intent{Target: "PH1-ABCDEF"} }},
		{"a token that the mesh does not know", "join.token", func(w *world) Intent {
			w.door.LookupToken = func([]byte) (mesh.ID, bool) { return mesh.ID{}, false }
			return Intent{Target: w.token.Encode()}
		}},
		{"a token that a door does not know whose copy may be behind", "join.no-master", func(w *world) Intent {
			w.door.LookupToken = func([]byte) (mesh.ID, bool) { return mesh.ID{}, false }
			w.behind = errors.New("Nobody can say now.")
			return Intent{Target: w.token.Encode()}
		}},
		{"a wrong password at a door whose copy may be behind", "join.no-master", func(w *world) Intent {
			w.behind = errors.New("Nobody can say now.")
			return Intent{Target: "company.test", Admin: "admin@company.test", Password: "new"}
		}},
		{"a wrong password", "join.password", func(*world) Intent {
			return Intent{Target: "company.test", Admin: "admin@company.test", Password: "wrong"}
		}},
		{"an unknown admin", "join.password", func(*world) Intent {
			return Intent{Target: "company.test", Admin: "boss@company.test", Password: "right"}
		}},
		{"an admin at a plain member", "join.not-here", func(w *world) Intent {
			w.door.RedirectHosts = func() string { return "praha.company.test" }
			return Intent{Target: "company.test", Admin: "admin@company.test", Password: "right"}
		}},
		{"a token at a plain member", "join.not-here", func(w *world) Intent {
			w.door.RedirectHosts = func() string { return "praha.company.test" }
			return Intent{Target: w.token.Encode()}
		}},
		{"a name at a plain member", "join.not-here", func(w *world) Intent {
			w.door.RedirectHosts = func() string { return "praha.company.test" }
			return Intent{Target: "company.test"}
		}},
		{"another node than the one whose code was compared", "join.fingerprint", func(w *world) Intent {
			return Intent{Target: "company.test", Admin: "admin@company.test", Password: "right",
				VerificationCode: identity.KeyCode(mesh.KeyHash{9})}
		}},
		{"waiting for approval", "join.pending", func(w *world) Intent {
			w.verdict = Verdict{Code: "join.pending", Text: "The node waits for approval."}
			return Intent{Target: "company.test"}
		}},
		{"no master", "join.no-master", func(w *world) Intent {
			w.verdict = Verdict{Code: "join.no-master", Text: "Nobody can admit you now."}
			return Intent{Target: "company.test"}
		}},
		{"a host that is no mesh", "join.notmesh", func(w *world) Intent {
			w.joiner.Dial = func(_ context.Context, _ string, _ HTTPS, expect func(mesh.KeyHash) error) (*Session, error) {
				expect(mesh.KeyHash{9})
				return nil, errors.New("no application protocol")
			}
			return Intent{Target: "company.test"}
		}},
		{"a version that the mesh cannot take", "join.version", func(w *world) Intent {
			w.verdict = Verdict{Code: "join.version", Text: "This node's version is too old for the mesh."}
			return Intent{Target: "company.test"}
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				in := tc.set(w)
				if _, err := w.joiner.Run(ctx, in); err == nil {
					t.Fatal("it joined")
				}
				if len(w.failures) == 0 || w.failures[0].Code != tc.code || w.failures[0].Text == "" {
					t.Errorf("failures %+v", w.failures)
				}
				time.Sleep(time.Minute)
			})
		})
	}
}

func TestComparisonCodeIsComputedLocally(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.verdict = Verdict{Code: "join.pending", Text: "Its code is 0000-0000-0000."} // from a man in the middle
		_, err := w.joiner.Try(t.Context(), Intent{Target: "company.test"})
		own := identity.ComparisonCode(w.joiner.Key.Hash(), w.door.Key.Hash())
		if err == nil || strings.Contains(err.Error(), "0000") || !strings.Contains(err.Error(), own) {
			t.Errorf("%v, and its code is %s", err, own)
		}
	})
}

func TestJoinRetriesUntilMeshIsReachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.down.Store(true)
		time.AfterFunc(3*time.Hour, func() { w.down.Store(false) })
		began := time.Now()
		if _, err := w.joiner.Run(t.Context(), Intent{Target: "company.test"}); err != nil {
			t.Fatal(err)
		}
		if d := time.Since(began); d < 3*time.Hour || d > 3*time.Hour+5*time.Second {
			t.Errorf("joined after %v", d)
		}
	})
}

func TestTokenThatIsReplicatedLateIsAccepted(t *testing.T) {
	for _, tc := range []struct {
		name    string
		current func(w *world, heard *bool) error
		within  time.Duration
	}{
		{"the copy was behind, and has caught up", func(_ *world, heard *bool) error { *heard = true; return nil }, 0},
		{"there is no master for an hour", func(w *world, heard *bool) error {
			if time.Since(w.began) < time.Hour {
				return errors.New("Nobody can say now.")
			}
			*heard = true
			return nil
		}, time.Hour + 5*time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				var heard bool
				w.door.WaitUntilCaughtUp = func(context.Context) error { return tc.current(w, &heard) }
				w.door.LookupToken = func([]byte) (mesh.ID, bool) { return mesh.ID{1}, heard }
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
				defer cancel()
				if _, err := w.joiner.Run(ctx, Intent{Target: w.token.Encode()}); err != nil {
					t.Fatal(err)
				}
				if took := time.Since(w.began); took > tc.within {
					t.Errorf("joined after %v", took)
				}
			})
		})
	}
}

// A wrong password stays wrong, so an administrator must enter it again.
func TestWrongPasswordIsRecordedAndNotRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		in := Intent{Target: "company.test", Admin: "admin@company.test", Password: "wrong",
			VerificationCode: identity.KeyCode(w.door.Key.Hash())}
		_, err := w.joiner.Run(t.Context(), in)
		var f *Failure
		if !errors.As(err, &f) || f.Code != "join.password" {
			t.Errorf("got %v", err)
		}
		if len(w.wrong) != 1 || w.wrong[0] != "admin@company.test 10.0.0.2" {
			t.Errorf("noted %q", w.wrong)
		}
		in.Password = "right"
		if _, err := w.joiner.Run(t.Context(), in); err != nil {
			t.Error(err)
		}
	})
}

func TestJoinSkipsBranchOnlyOffice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.joiner.LookupSRV = func(context.Context, string) ([]string, error) {
			return []string{"10.0.0.3:44337", "10.0.0.1:44337"}, nil
		}
		plain := *w.door
		plain.RedirectHosts = func() string { return "hq.company.test" }
		dial := w.joiner.Dial
		w.joiner.Dial = func(ctx context.Context, addr string, _ HTTPS, expect func(mesh.KeyHash) error) (*Session, error) {
			if addr != "10.0.0.3:44337" {
				return dial(ctx, addr, HTTPS{}, expect)
			}
			a, b := net.Pipe()
			go plain.Serve(ctx, &Session{b, b.SetDeadline, nil, w.joiner.Key.Hash(), []byte("exporter"), ""},
				netip.MustParseAddrPort("10.0.0.2:44337"))
			return &Session{a, a.SetDeadline, nil, w.door.Key.Hash(), []byte("exporter"), ""}, nil
		}
		if _, err := w.joiner.Run(t.Context(), Intent{Target: "company.test"}); err != nil || len(w.failures) > 0 {
			t.Errorf("%v, %v", err, w.failures)
		}
	})
}

func TestProbeReturnsCodeOfServerKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		addr, code, err := w.joiner.Probe(t.Context(), "company.test")
		if err != nil || addr != "10.0.0.1:44337" || code != identity.KeyCode(w.door.Key.Hash()) {
			t.Errorf("%q, %q, %v", addr, code, err)
		}
		w.down.Store(true)
		if _, _, err := w.joiner.Probe(t.Context(), "company.test"); err == nil {
			t.Error("nobody answered with a code")
		}
		time.Sleep(time.Minute) // until the server has timed out
	})
}

func FuzzReadFrame(f *testing.F) {
	var b bytes.Buffer
	writeFrame(&b, Request{Version: 1, Name: "plzen", Addresses: []string{"a:1"}, Clock: time.Unix(0, 0)})
	f.Add(b.Bytes())
	f.Add([]byte{0xff, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, b []byte) {
		var q Request
		if readFrame(bytes.NewReader(b), &q) == nil && len(b) > 4+maxFrame {
			t.Error("took more than a frame")
		}
		var a Response
		readFrame(bytes.NewReader(b), &a)
	})
}
