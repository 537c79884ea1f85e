package processes

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/demo"
)

func TestMain(m *testing.M) {
	flag.Set("test.parallel", "4") // the default, because these tests mostly wait
	flag.Parse()
	// Run one test at a time on a nearly full disk, because each office reserves up to 250 MB.
	if disk, err := demo.Statfs(os.TempDir()); err == nil && disk.Free < 8<<30 {
		flag.Set("test.parallel", "1")
	}

	os.Unsetenv("GOGC") // the nodes run with the garbage collector's default settings, as in production
	// A command without --socket must not reach a node that is installed on this machine.
	os.Setenv("POSTHOUSE_SOCKET", os.DevNull)
	code := m.Run()
	Clean()
	os.Exit(code)
}

// newRandom returns a generator with the seed of the property tests: RAPID_SEED, or a random one if that is unset or 0.
func newRandom(t *testing.T) *rand.Rand {
	t.Helper()
	seed, _ := strconv.ParseUint(os.Getenv("RAPID_SEED"), 10, 64)
	seed = cmp.Or(seed, rand.Uint64())
	t.Logf("RAPID_SEED=%d", seed)
	return rand.New(rand.NewPCG(seed, 1))
}

// settle waits until every message in the ledger has arrived, and fails the test on a duplicate.
func settle(t *testing.T, m *Mesh, l *Ledger, limit time.Duration) time.Duration {
	t.Helper()
	s := m.State()
	took := m.WaitFor("all mail is delivered", limit, func() bool {
		for _, u := range s.Users {
			there, err := m.Inbox(u)
			if err != nil {
				t.Logf("%s: %v", u.Address, err)
				return false
			}
			missing, doubled := l.Missing(u.Address, there)
			if len(doubled) > 0 {
				t.Fatalf("%s has these twice: %v", u.Address, doubled)
			}
			if len(missing) > 0 {
				return false
			}
		}
		missing, doubled := l.Missing("friend@example.net", m.OutsideMail())
		if len(doubled) > 0 {
			t.Fatalf("the outside has these twice: %v", doubled)
		}
		return len(missing) == 0
	})
	return took
}

func TestMailBetweenAllPairsArrivesOnceInTheRightMailbox(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen", "praha")
	offices := []string{"hq", "plzen", "praha"}
	l := NewLedger()
	total := Count(300, 1000)
	var wg sync.WaitGroup
	began := time.Now()
	for i, from := range offices {
		wg.Go(func() {
			sender := m.User(from, 0)
			s, err := m.Submit(sender, from)
			if err != nil {
				t.Error(err)
				return
			}
			defer s.Close()
			for k := range total / 5 {
				to := m.User(offices[(i+k)%3], 1+k/3%2).Address
				if k%5 == 4 {
					to = "friend@example.net"
				}
				if err := l.Send(s, to); err != nil {
					t.Error(err)
					return
				}
			}
		})
		wg.Go(func() {
			s, err := m.FromOutside("somebody@example.net", from)
			if err != nil {
				t.Error(err)
				return
			}
			defer s.Close()
			for k := range total / 7 {
				to := m.User(offices[(i+k)%3], 2).Address
				if err := l.Send(s, to); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	sent := time.Since(began)
	after := settle(t, m, l, 30*time.Second)
	t.Logf("%d messages sent in %v, all delivered %v later", l.Total(), sent.Round(time.Millisecond), after.Round(time.Millisecond))
	for _, u := range m.State().Users {
		if there, err := m.Inbox(u); err != nil || u == m.User(u.Home, 0) && len(there) > 3 {
			t.Errorf("%s: %v, %d messages that nobody sent there", u.Address, err, len(there))
		}
	}
}
