package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"
)

const (
	staffCount   = 300
	everybody    = "all@" + mailDomain
	pingInterval = 20 * time.Millisecond
	// copyWindow covers two of the periods in which a copy measures its baseline; see transport/link/pace.go.
	copyWindow = 32 * time.Second
)

// addStaff adds users until there are staffCount, evenly at all offices, with a group of all of them and replicas.
func addStaff(r *rig) error {
	const existing = 2 // the two senders, at the first office
	table := "address,office\n"
	for n := existing; n < staffCount; n++ {
		table += fmt.Sprintf("%s,%s\n", userAddress(n, mailDomain), officeName(n*len(r.sites)/staffCount))
	}
	file := filepath.Join(r.dir, "staff.csv")
	if err := os.WriteFile(file, []byte(table), 0o600); err != nil {
		return err
	}
	for _, args := range [][]string{
		{"user", "import", file, "--yes"},
		{"group", "add", everybody, "--everybody", "--allow-external"},
		{"replica", "on"},
	} {
		if err := r.command(0, args...); err != nil {
			return err
		}
	}
	return waitFor(setupLimit, r.checkReplicas)
}

// replicaList is the output of "posthouse replica status".
type replicaList struct {
	Offices []struct {
		Office, State string
		LagSeconds    int `json:"lag_s"`
	}
}

func (r *rig) checkReplicas() error {
	var list replicaList
	if err := r.query(0, &list, "replica", "status"); err != nil {
		return err
	}
	return list.check(len(r.sites))
}

// check verifies that every mailbox has a current replica.
func (list replicaList) check(offices int) error {
	for _, o := range list.Offices {
		if o.State != "replicating" || o.LagSeconds > 0 {
			return fmt.Errorf("the replicas of %s are %s and %d s behind", o.Office, o.State, o.LagSeconds)
		}
	}
	if len(list.Offices) != offices {
		return fmt.Errorf("%d offices have replicas", len(list.Offices))
	}
	return nil
}

// checkStaffMailboxes verifies that every user has one message of about the given size.
func (r *rig) checkStaffMailboxes(sizeBytes int) error {
	var users []struct{ Used int }
	if err := r.query(0, &users, "user", "list"); err != nil {
		return err
	}
	count := 0
	for _, u := range users {
		if u.Used/sizeBytes == 1 {
			count++
		}
	}
	if count != staffCount {
		return fmt.Errorf("%d of %d users have the message", count, staffCount)
	}
	return nil
}

// diskBytes returns the space that the offices' data takes.
func (r *rig) diskBytes() (sum float64) {
	for i := range r.sites {
		sum += diskBytes(r.dataDir(i))
	}
	return sum
}

// waitForIdleLines waits until the lines carry little more than gossip, and reports whether they did so in time.
func (r *rig) waitForIdleLines(end time.Time) bool {
	const window, idleBytes = 3 * time.Second, 100_000
	for time.Now().Before(end) {
		before := r.counters().bytes
		time.Sleep(window)
		if r.counters().bytes-before < idleBytes {
			return true
		}
	}
	return false
}

// measureEverybody counts the bytes that one message to all users causes, until it is in every mailbox and replica.
func measureEverybody(r *rig, record func(sample)) error {
	message := newGenerator(rand.Uint64()).message(messageSpec{from: envelopeSender, to: everybody, tag: "all",
		sizeBytes: withAttachment(5e6), date: time.Now()})
	r.waitForIdleLines(time.Now().Add(setupLimit))
	lineBytes, diskBytes := r.counters().bytes, r.diskBytes()
	start, err := r.submit(1, submission{envelopeSender, everybody, message})
	if err != nil {
		return err
	}
	for err = errTooSlow; err != nil && r.waitForIdleLines(start.Add(lineLimit)); {
		if err = errors.Join(r.checkStaffMailboxes(len(message)), r.checkReplicas()); err != nil {
			err = fmt.Errorf("%w: %w", errTooSlow, err)
		}
	}
	size := float64(len(message))
	record(sample{
		"lines": {value: float64(r.counters().bytes-lineBytes) / size, isLowerBound: err != nil},
		"disks": {value: (r.diskBytes() - diskBytes) / size, isLowerBound: err != nil},
	})
	return err
}

// fillForCopy stores as much at the second office as the line carries in 80 s.
func fillForCopy(r *rig) error {
	if err := r.openInboxes(1); err != nil {
		return err
	}
	messages := int(r.sites[1].uplink.line.bitsPerSecond / 10_000)
	_, err := at(r.sites[1], func() (time.Duration, error) { return fillFolder(r.server, 0, "INBOX", messages, 100*kib) })
	return err
}

// measureFirstCopy compares the round trip during a first copy with that of the idle line. It also reports the copy's share of the
// line, because a copy that sends nothing adds no delay.
func measureFirstCopy(r *rig, record func(sample)) error {
	idle, err := r.ping(2 * time.Second)
	if err != nil {
		return err
	}
	uplink := r.sites[1].uplink
	before := uplink.counters().bytes
	if err := r.command(0, "replica", "on"); err != nil {
		return err
	}
	err = waitFor(lineLimit, func() error {
		if uplink.counters().bytes-before < 200_000 {
			return errors.New("the copy did not start")
		}
		return nil
	})
	if err != nil {
		return err
	}
	replicaLog := filepath.Join(r.dataDir(0), "log")
	stored := diskBytes(replicaLog)
	before, start := uplink.counters().bytes, time.Now()
	loaded, err := r.ping(copyWindow)
	if err != nil {
		return err
	}
	const pingBytes = 20 + 8 + 8
	bits := 8 * float64(uplink.counters().bytes-before-pingBytes*len(loaded))
	capacity := time.Since(start).Seconds() * uplink.line.bitsPerSecond
	copied := diskBytes(replicaLog) - stored
	const base64Ratio = 57.0 / 78 // compression undoes the encoding, which must not count as speed
	record(sample{
		"useful": {value: 100 * 8 * base64Ratio * copied / capacity},
		"delay":  {value: median(loaded) - median(idle)},
		"share":  {value: 100 * bits / capacity},
	})
	return nil
}

// ping returns the round trips between the first two sites, in milliseconds. It sends at a fixed rate, so that long delays are
// sampled as often as short ones. A lost packet counts as one second.
func (n *network) ping(duration time.Duration) ([]float64, error) {
	const lostAfter = time.Second
	echo, err := at(n.sites[1], func() (net.PacketConn, error) { return net.ListenPacket("udp", hostPort(n.sites[1].address, 0)) })
	if err != nil {
		return nil, err
	}
	var running sync.WaitGroup
	defer running.Wait()
	defer echo.Close()
	running.Go(func() {
		for packet := make([]byte, 8); ; {
			_, from, err := echo.ReadFrom(packet)
			if err != nil {
				return
			}
			echo.WriteTo(packet, from)
		}
	})
	c, err := at(n.sites[0], func() (net.Conn, error) { return net.Dial("udp", echo.LocalAddr().String()) })
	if err != nil {
		return nil, err
	}
	defer c.Close()
	start, count := time.Now(), int(duration/pingInterval)
	running.Go(func() {
		for i := range count {
			time.Sleep(time.Until(start.Add(time.Duration(i) * pingInterval)))
			c.Write(binary.BigEndian.AppendUint64(nil, uint64(time.Since(start))))
		}
	})
	c.SetReadDeadline(start.Add(duration + lostAfter))
	trips := make([]float64, count)
	for i := range trips {
		var sent time.Duration
		trips[i] = milliseconds(lostAfter)
		if binary.Read(c, binary.BigEndian, &sent) == nil {
			trips[i] = milliseconds(time.Since(start) - sent)
		}
	}
	return trips, nil
}
