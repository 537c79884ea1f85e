package simtest

import (
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// This benchmark is a test, because virtual time needs a testing.T. All offices are candidates, so up to five vote.
func TestIdleTrafficAtTheMaster(t *testing.T) {
	offices, err := strconv.Atoi(os.Getenv("IDLE_OFFICES"))
	if err != nil || offices < 2 || offices > 30 {
		t.Skip("set IDLE_OFFICES to a number from 2 to 30 to run this benchmark")
	}
	synctest.Test(t, func(t *testing.T) {
		names := []string{"hq"}
		for i := 1; i < offices; i++ {
			names = append(names, fmt.Sprint("shop", i))
		}
		w := NewWorld(t, names...)
		defer w.Close()
		w.Found()
		w.TurnOnReplicas()
		time.Sleep(90 * time.Second) // connections without streams close after a minute
		for _, name := range names[1:] {
			w.SetLine("hq", name, Quality{Latency: w.Latency}) // which counts its bytes
		}
		const window = time.Minute
		time.Sleep(window)
		w.mu.Lock()
		defer w.mu.Unlock()
		var total float64
		for _, o := range w.Offices[1:] {
			hq := w.Offices[0].Addr
			out := float64(w.qualities[[2]netip.Addr{hq, o.Addr}].sent) * 8 / 1000 / window.Seconds()
			in := float64(w.qualities[[2]netip.Addr{o.Addr, hq}].sent) * 8 / 1000 / window.Seconds()
			t.Logf("%s: %.1f kbit/s out, %.1f kbit/s in", o.Name, out, in)
			total += out + in
		}
		if t.Logf("%.0f kbit/s at the master", total); total > 166 {
			t.Error("the master's idle traffic is over 166 kbit/s")
		}
	})
}
