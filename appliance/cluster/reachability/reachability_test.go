package reachability

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mesh"
)

// Later versions must still read what this version stores.
func TestDecodeVersion1(t *testing.T) {
	b, err := os.ReadFile("testdata/v1/result.json")
	if err != nil {
		t.Fatal(err)
	}
	r, err := Decode(b)
	if err != nil || r.Join != Unreachable || r.Mail != Unreachable || r.ProbedBy != "hq" || r.JoinAddress != "plzen.company.com" {
		t.Fatalf("got %+v, %v", r, err)
	}
	if again, err := r.Encode(); err != nil || string(again) != strings.TrimSpace(string(b)) {
		t.Errorf("written again: %s, %v", again, err)
	}
}

var (
	home  = netip.MustParseAddr("198.51.100.10")
	other = netip.MustParseAddr("198.51.100.99")
)

// outside is the Internet as a Prober sees it: the DNS and one office.
type outside struct {
	seen     netip.Addr
	names    map[string]netip.Addr
	joins    bool
	greeting string // of port 25; "" while it is closed
	sends    bool
	mu       sync.Mutex
	knocked  []string // every address that was tried
}

func (o *outside) knock(at string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.knocked = append(o.knocked, at)
}

func (o *outside) prober() *Prober {
	return NewProber(Deps{Name: "hq", Host: "hq.company.com", Now: time.Now, CanSendMail: func() bool { return o.sends },
		PeerAddr: func(mesh.NodeID) netip.Addr { return o.seen },
		LookupHost: func(_ context.Context, host string) ([]netip.Addr, error) {
			if a, ok := o.names[host]; ok {
				return []netip.Addr{a}, nil
			}
			return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
		},
		ProbeJoin: func(_ context.Context, _ mesh.NodeID, at netip.AddrPort) (bool, error) {
			o.knock(at.String())
			return o.joins, nil
		},
		DialSMTP: func(_ context.Context, at netip.Addr) (net.Conn, error) {
			o.knock(at.String())
			if o.greeting == "" {
				return nil, errors.New("closed")
			}
			here, there := net.Pipe()
			go func() {
				there.Write([]byte(o.greeting + "\r\n"))
				there.Read(make([]byte, 10))
				there.Close()
			}()
			return here, nil
		},
	})
}

func TestOnlyConnectedAddressIsProbed(t *testing.T) {
	const greeting = "220 plzen.company.com ESMTP Posthouse"
	for _, c := range []struct {
		name       string
		change     func(*outside)
		join, mail Status
		err        error
	}{
		{"open", func(*outside) {}, Reachable, Reachable, nil},
		{"its name is not published yet", func(o *outside) { o.names = nil }, Reachable, Reachable, nil},
		{"behind a router", func(o *outside) { o.joins, o.greeting = false, "" }, Unreachable, Unreachable, nil},
		{"another server has port 25 there", func(o *outside) { o.greeting = "220 mx.example.net ESMTP" }, Reachable, Unreachable, nil},
		{"its mail server is busy", func(o *outside) { o.greeting = "421 4.7.0 Too many connections" }, Reachable, Unknown, nil},
		{"the provider here may block port 25", func(o *outside) { o.greeting, o.sends = "", false }, Reachable, Unknown, nil},
		{"its name leads to somebody else", func(o *outside) { o.names["plzen.company.com"] = other }, "", "", errElsewhere},
		{"in the same building", func(o *outside) { o.names["hq.company.com"] = home }, "", "", errSame},
		{"in the company's own network", func(o *outside) { o.seen = netip.MustParseAddr("10.1.2.3") }, "", "", errInside},
		{"behind a provider's second router", func(o *outside) { o.seen = netip.MustParseAddr("100.64.2.3") }, "", "", errInside},
		{"on this machine", func(o *outside) { o.seen = netip.MustParseAddr("127.0.0.1") }, "", "", errInside},
		{"not connected", func(o *outside) { o.seen = netip.Addr{} }, "", "", errInside},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := &outside{seen: home, names: map[string]netip.Addr{"plzen.company.com": home}, joins: true, greeting: greeting, sends: true}
			c.change(o)
			r, err := o.prober().Probe(t.Context(), 1, "plzen.company.com", Request{Port: 44337})
			if !errors.Is(err, c.err) || r.Join != c.join || r.Mail != c.mail {
				t.Errorf("got %+v, %v", r, err)
			}
			slices.Sort(o.knocked)
			want := "198.51.100.10 198.51.100.10:44337"
			if c.err != nil {
				want = ""
			}
			if got := strings.Join(o.knocked, " "); got != want {
				t.Errorf("tried %q, want %q", got, want)
			}
		})
	}
}

// Offices may all ask at once, for example after a power failure.
func TestOfficesAreProbedOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &outside{seen: home, greeting: "220 plzen.company.com ESMTP"}
		s := o.prober().Deps
		var now atomic.Int32
		s.ProbeJoin = func(ctx context.Context, _ mesh.NodeID, _ netip.AddrPort) (bool, error) {
			if n := now.Add(1); n > 1 {
				t.Errorf("%d offices are tried at once", n)
			}
			<-ctx.Done()
			now.Add(-1)
			return false, nil
		}
		p, began := NewProber(s), time.Now()
		var wg sync.WaitGroup
		for office := range mesh.NodeID(3) {
			wg.Go(func() {
				if r, err := p.Probe(t.Context(), office, "plzen.company.com", Request{Port: 44337}); r.Join != Unreachable || r.Mail != Reachable ||
					err != nil {
					t.Errorf("got %+v, %v", r, err)
				}
			})
		}
		wg.Wait()
		if took := time.Since(began); took != 3*probeLimit {
			t.Errorf("took %v", took)
		}
	})
}

// An office that keeps asking is probed at most every few minutes.
func TestProbesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &outside{seen: home, joins: true}
		p := o.prober()
		for range 60 {
			p.Probe(t.Context(), 1, "plzen.company.com", Request{Port: 44337})
			time.Sleep(10 * time.Second)
		}
		if len(o.knocked) != 2*2 {
			t.Errorf("tried %d times in ten minutes", len(o.knocked)/2)
		}
	})
}

// A reachable office is probed nightly, an unreachable one hourly, and each when its address changes.
func TestProbeSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // it begins at midnight
		o := &outside{seen: home, joins: true, greeting: "220 plzen.company.com ESMTP", sends: true}
		p, kept := o.prober(), Result{}
		var at []string
		began := time.Now()
		k := &Monitor{Port: 44337, JoinAddress: "plzen.company.com", Log: slog.New(slog.DiscardHandler),
			Now:           func() time.Time { return time.Now().UTC() },
			IndirectPeers: func(last []mesh.NodeID) []mesh.NodeID { return append(last, mesh.NodeID(len(last)+1)) },
			Peers: func() []mesh.NodeID {
				if time.Since(began) < 2*time.Minute {
					return nil // not connected yet
				}
				return []mesh.NodeID{7, 8}
			},
			RequestProbe: func(ctx context.Context, peer mesh.NodeID, q Request) (Result, error) {
				if peer == 7 {
					return Result{}, errors.New("this version does not support the request")
				}
				return p.Probe(ctx, 1, "plzen.company.com", q)
			},
			LastResult: func() (Result, bool) { return kept, !kept.ProbedAt.IsZero() },
			SaveResult: func(_ context.Context, r Result) error {
				kept, at = r, append(at, time.Now().UTC().Format("2 15:04"))
				return nil
			}}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { defer close(ended); k.Run(ctx) }()
		time.Sleep(27 * time.Hour)
		o.seen = other // at 3:00
		time.Sleep(time.Hour)
		o.joins = false // detected the next night
		time.Sleep(24 * time.Hour)
		cancel()
		<-ended
		want := "1 00:03, 1 02:05, 2 02:05, 2 03:05, 3 02:05, 3 03:05"
		if got := strings.Join(at, ", "); got != want || kept.Join != Unreachable || kept.JoinAddress != "plzen.company.com" ||
			len(kept.IndirectPeers) != 6 {
			t.Errorf("tried at %s, want %s; %+v", got, want, kept)
		}
	})
}
