package main

import (
	"context"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/simtest/need"
)

// arrivals runs send in virtual time, and returns when each packet arrived, in milliseconds.
func arrivals(t *testing.T, l line, send func(*uplink)) (times []float64, counted traffic) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		u, start := newUplink(l), time.Now()
		go func() {
			send(u)
			time.Sleep(time.Minute)
			stop()
		}()
		u.run(ctx, func([]byte) { times = append(times, milliseconds(time.Since(start))) })
		counted = u.counters()
	})
	return times, counted
}

func sendBurst(u *uplink, packets int) {
	for range packets {
		u.send(make([]byte, 1250))
	}
}

func TestLineLimitsRateDelaysAndBuffers(t *testing.T) {
	l := line{bitsPerSecond: 2e6, roundTrip: 30 * time.Millisecond, buffer: 20 * time.Millisecond} // 5 ms per packet
	for _, tc := range []struct {
		name      string
		send      func(*uplink)
		want      []float64
		overflows int
	}{
		{"a packet takes its own length and half the round trip", func(u *uplink) { sendBurst(u, 1) }, []float64{20}, 0},
		{"a burst leaves at the rate", func(u *uplink) { sendBurst(u, 3) }, []float64{20, 25, 30}, 0},
		{"a pause earns no credit", func(u *uplink) {
			time.Sleep(time.Second)
			sendBurst(u, 2)
		}, []float64{1020, 1025}, 0},
		{"a full buffer drops packets until it has room", func(u *uplink) {
			sendBurst(u, 8)
			time.Sleep(5 * time.Millisecond)
			sendBurst(u, 2)
		}, []float64{20, 25, 30, 35, 40, 45}, 4},
		{"a new round trip applies to later packets, in order", func(u *uplink) {
			sendBurst(u, 1)
			u.setRoundTrip(320 * time.Millisecond)
			sendBurst(u, 1)
			u.setRoundTrip(30 * time.Millisecond)
			sendBurst(u, 1)
		}, []float64{20, 170, 170}, 0},
	} {
		got, counted := arrivals(t, l, tc.send)
		want := traffic{packets: len(tc.want), bytes: 1250 * len(tc.want), overflows: tc.overflows}
		counted.late = 0 // a packet that waits for a slower one is late
		if !slices.Equal(got, tc.want) || counted != want {
			t.Errorf("%s: got %v and %+v, want %v and %+v", tc.name, got, counted, tc.want, want)
		}
	}
}

func TestLineLosesItsShareOfPackets(t *testing.T) {
	const packets = 100_000
	got, counted := arrivals(t, line{bitsPerSecond: 1e7, buffer: time.Second, loss: 0.01}, func(u *uplink) {
		for range packets / 1000 {
			sendBurst(u, 1000)
			time.Sleep(time.Second)
		}
	})
	// The standard deviation is 31.
	if lost := packets - len(got); lost < 800 || lost > 1200 || counted.packets != packets {
		t.Errorf("%d of %d packets were lost, want about 1,000 of %d", lost, counted.packets, packets)
	}
}

func TestPartTCPCrossesTheNetworkInPacketsOfTheMTU(t *testing.T) {
	need.Root(t)
	need.Programs(t, "ip")
	n, err := newNetwork(line{bitsPerSecond: 1e8, roundTrip: 2 * time.Millisecond, buffer: time.Second}, 2, "cubic")
	if err != nil {
		t.Fatal(err)
	}
	defer n.close()
	client, server, err := n.connectTCP()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	start := time.Now()
	server.SetDeadline(start.Add(replyTimeout))
	go func() {
		client.Write(make([]byte, mib))
		client.Close()
	}()
	if size, err := io.Copy(io.Discard, server); err != nil || size < mib {
		t.Fatalf("received %d bytes: %v", size, err)
	}
	if elapsed := time.Since(start); elapsed < 8*mib*time.Second/1e8 {
		t.Errorf("the transfer took %v, which is faster than the line", elapsed)
	}
	if sent := n.sites[0].uplink.counters(); sent.packets < mib/mtu || n.oversized.Load() > 0 || n.handshakes.Load() == 0 {
		t.Errorf("%d packets, %d of them too large, and %d handshakes", sent.packets, n.oversized.Load(), n.handshakes.Load())
	}
}
