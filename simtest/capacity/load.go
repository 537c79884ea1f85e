package capacity

import (
	"math"
	"slices"
	"time"
)

// Never is the time that a line needs if its load exceeds its bandwidth.
const Never time.Duration = math.MaxInt64

const (
	// Without mail, the master exchanges voterTraffic with each of up to maxVoters-1 candidates, and idleTraffic with each other
	// office. Every office also has gossipTraffic for each of the others. All are bits per second each way, from "Idle traffic"
	// in docs/performance.md.
	voterTraffic, maxVoters = 3400, 5
	idleTraffic             = 700
	gossipTraffic           = 340
	// acks is the size of QUIC's acknowledgments relative to the data: about 60 bytes for two packets.
	acks = 0.025
	// recordBytes is what the log stores with each message, and with each delivery to a mailbox.
	recordBytes = 512
	// lineShare is the part of a saturated line that transfers use. They pause to measure its delay, and compete with each
	// other and with acknowledgments. TestTheEstimateAgreesWithCompleteNodes checks it for a backlog that is mostly one-way.
	lineShare = 0.78
	// archiveWait is the mean time until an office updates its copies of archives, which it does once a minute.
	archiveWait = 30 * time.Second
	daySeconds  = 24 * 3600
)

// Traffic is the number of bytes in one direction of an office's line, by cause.
type Traffic struct{ Mail, Replicas, Archive, Backups, Idle float64 }

// Total returns the sum of all causes.
func (t Traffic) Total() float64 { return t.Mail + t.Replicas + t.Archive + t.Backups + t.Idle }

// Disk is the number of bytes that an office stores, by the terms of "Size the disk" in docs/planning.md.
type Disk struct{ Mailboxes, Replicas, Relayed, Archives, Backups float64 }

func (d Disk) log() float64 { return d.Mailboxes + d.Replicas + d.Relayed }

// Total returns the disk space that the office needs.
func (d Disk) Total() float64 { return 1.5*d.log() + d.Archives + d.Backups }

// Load is the load on one office without faults.
type Load struct {
	Office         string
	Sent, Received Traffic       // per day, with other offices
	Line           float64       // utilization of the busier direction in the peak hour; backups run at night
	Backup         time.Duration // how long the nightly backups occupy the line
	Disk           Disk          // after a year in which nothing is deleted
}

// Outage is the result of cutting off one office at the worst time.
type Outage struct {
	Office      string
	Waiting     float64       // messages in all queues when the line returns
	AtOffice    float64       // bytes of them at the isolated office
	AtPeers     float64       // bytes of them at all other offices together
	Copies      float64       // bytes that replicas and archive copies must then transfer
	Drain       time.Duration // until no mail is queued
	CopiesDrain time.Duration // until replicas and archive copies are current as well
	Bottleneck  string        // the office whose line takes longest
}

// flow is an amount of mail. A message for several mailboxes of one office crosses a line once and is stored once.
type flow struct{ messages, deliveries float64 }

func (f *flow) add(g flow) {
	f.messages, f.deliveries = f.messages+g.messages, f.deliveries+g.deliveries
}

// Estimate is the load on the offices of a Mesh.
type Estimate struct {
	Loads []Load // in the order of the offices

	mesh      Mesh
	users     float64
	replicaAt []int
	// By office and day: the mail that its mailboxes receive, and the bytes that its archive gains.
	delivered []flow
	archived  []float64
}

// mail returns the daily mail that enters at one office and goes to another, or stays there, while gateway is the master.
// The second result is mail for the Internet.
func (e *Estimate) mail(from, to, gateway int) (f flow, outgoing float64) {
	m := &e.mesh
	senders, recipients := float64(m.Offices[from].Users), float64(m.Offices[to].Users)
	share := senders / e.users
	if f.messages = m.Daily * share * m.Inside; from != to {
		f.messages = m.Daily * share * (1 - m.Inside - m.Outside) * recipients / (e.users - senders)
	}
	if from == gateway {
		f.messages += m.Daily * m.Incoming * recipients / e.users
	}
	f.deliveries = f.messages
	for _, g := range m.Groups {
		f.add(flow{g.Daily * share * min(1, g.Members[to]), g.Daily * share * g.Members[to]})
	}
	if to == gateway && from != to && (!m.Offices[from].Gateway || m.Offices[from].BranchOnly) {
		outgoing = m.Daily * share * m.Outside
	}
	return f, outgoing
}

// wire returns the bytes that mail takes on a line. Mail and replicas are compressed.
func (e *Estimate) wire(f flow) float64 {
	return f.messages*Wire(e.mesh.Size) + (f.deliveries-f.messages)*Overhead
}

// stored returns the bytes that mail takes in a log.
func (e *Estimate) stored(f flow) float64 { return f.messages*e.mesh.Size + f.deliveries*recordBytes }

// transfer adds bytes of one cause, and their acknowledgments, to the lines of two offices.
func transfer(from, to *Load, bytes float64, cause func(*Traffic) *float64) {
	*cause(&from.Sent) += bytes
	*cause(&to.Received) += bytes
	*cause(&to.Sent) += acks * bytes
	*cause(&from.Received) += acks * bytes
}

func ofMail(t *Traffic) *float64     { return &t.Mail }
func ofReplicas(t *Traffic) *float64 { return &t.Replicas }
func ofArchive(t *Traffic) *float64  { return &t.Archive }
func ofBackups(t *Traffic) *float64  { return &t.Backups }

// Estimate computes the load on each office.
func (m Mesh) Estimate() *Estimate {
	n := len(m.Offices)
	e := &Estimate{Loads: make([]Load, n), mesh: m, replicaAt: m.replicaPlaces(), delivered: make([]flow, n), archived: make([]float64, n)}
	for _, o := range m.Offices {
		e.users += float64(o.Users)
	}
	logged := make([]float64, n) // bytes per day; the log also holds the mail that an office only passes on
	for a, o := range m.Offices {
		entered := m.Daily * float64(o.Users) / e.users
		for _, g := range m.Groups {
			entered += g.Daily * float64(o.Users) / e.users
		}
		if a == 0 {
			entered += m.Daily * m.Incoming
		}
		logged[a] += e.stored(flow{entered, entered})
		if m.Archive { // the archive holds the content, deflated, where a message enters
			e.archived[a] += entered * (compressed*m.Size + recordBytes)
		}
		for b := range n {
			f, outgoing := e.mail(a, b, 0)
			if e.delivered[b].add(f); a == b {
				continue
			}
			if m.Replicas { // for two days, in case the home is lost
				e.Loads[a].Disk.Relayed += 2 * e.stored(f)
			}
			f.add(flow{outgoing, outgoing})
			logged[b] += e.stored(f)
			transfer(&e.Loads[a], &e.Loads[b], e.wire(f), ofMail)
		}
	}
	for a, f := range e.delivered {
		l := &e.Loads[a]
		l.Disk.Mailboxes = 365 * e.stored(f)
		if b := e.replicaAt[a]; b >= 0 {
			transfer(l, &e.Loads[b], e.wire(f), ofReplicas)
			e.Loads[b].Disk.Replicas += l.Disk.Mailboxes
			logged[b] += e.stored(f)
		}
		l.Disk.Archives += 365 * e.archived[a]
		for _, b := range m.archivePlaces(a) {
			transfer(l, &e.Loads[b], perPacket*e.archived[a], ofArchive)
			e.Loads[b].Disk.Archives += 365 * e.archived[a]
		}
	}
	for a := range n {
		if b := m.backupPlace(a); b >= 0 { // a backup is the whole log, uncompressed
			bytes, kept := logged[a], e.Loads[a].Disk.log()
			if len(m.archivePlaces(a)) == 0 { // with the archive if that has no other copy
				bytes, kept = bytes+e.archived[a], kept+365*e.archived[a]
			}
			transfer(&e.Loads[a], &e.Loads[b], perPacket*bytes, ofBackups)
			e.Loads[b].Disk.Backups += kept
		}
	}
	voters, idle := m.candidates(0, maxVoters-1), slices.Repeat([]float64{gossipTraffic * float64(n-1)}, n)
	for a := 1; a < n; a++ {
		rate := float64(idleTraffic)
		if slices.Contains(voters, a) {
			rate = voterTraffic
		}
		idle[0], idle[a] = idle[0]+rate, idle[a]+rate
	}
	peak, _ := m.pace(time.Hour)
	for a, o := range m.Offices {
		l := &e.Loads[a]
		l.Office, l.Sent.Idle, l.Received.Idle = o.Name, idle[a]/8*daySeconds, idle[a]/8*daySeconds
		for _, t := range []Traffic{l.Sent, l.Received} {
			l.Line = max(l.Line, (24*peak*(t.Mail+t.Replicas+t.Archive)+t.Idle)*8/daySeconds/o.Bandwidth)
			l.Backup = max(l.Backup, clearTime(t.Backups, o.Bandwidth, t.Idle))
		}
	}
	return e
}

// Outage estimates what a cut of the given length at an office leaves behind, and how long that takes to transfer.
func (e *Estimate) Outage(office int, cut time.Duration) Outage {
	days, after := e.mesh.pace(cut)
	return e.outage(office, days, after)
}

// outage is Outage for a number of days' mail, after which new mail arrives at a multiple of the mean rate.
func (e *Estimate) outage(x int, days, after float64) Outage {
	m := &e.mesh
	out := Outage{Office: m.Offices[x].Name}
	gateway := append(m.candidates(x, 1), x)[0] // another candidate takes over the Internet mail
	backlog := make([]Load, len(m.Offices))
	for a := range m.Offices {
		if a != x {
			for _, way := range [][2]int{{a, x}, {x, a}} {
				f, outgoing := e.mail(way[0], way[1], gateway)
				f.add(flow{outgoing, outgoing})
				transfer(&backlog[way[0]], &backlog[way[1]], days*e.wire(f), ofMail)
				if out.Waiting += days * f.messages; way[0] == x {
					out.AtOffice += days * e.stored(f)
				} else {
					out.AtPeers += days * e.stored(f)
				}
			}
		}
		if b := e.replicaAt[a]; b >= 0 {
			f := e.delivered[a]
			if a != x && b != x { // only the delayed mail is missing
				f, _ = e.mail(x, a, gateway)
			}
			transfer(&backlog[a], &backlog[b], days*e.wire(f), ofReplicas)
			out.Copies += days * e.wire(f)
		}
		for _, b := range m.archivePlaces(a) {
			if a == x || b == x {
				transfer(&backlog[a], &backlog[b], days*perPacket*e.archived[a], ofArchive)
				out.Copies += days * perPacket * e.archived[a]
			}
		}
	}
	for a, o := range m.Offices {
		if limit := m.Lines[[2]int{min(a, x), max(a, x)}]; limit > 0 {
			o.Bandwidth = min(o.Bandwidth, limit)
		}
		for _, way := range [][2]Traffic{{backlog[a].Sent, e.Loads[a].Sent}, {backlog[a].Received, e.Loads[a].Received}} {
			// Copies yield to mail, so they use what is left of the line, and end last.
			left, daily := way[0], way[1]
			mail := clearTime(left.Mail, o.Bandwidth, daily.Idle+after*daily.Mail)
			all := clearTime(left.Total(), o.Bandwidth, daily.Idle+after*(daily.Mail+daily.Replicas+daily.Archive))
			if left.Archive > 0 && all != Never {
				all = max(all, archiveWait+clearTime(left.Archive, o.Bandwidth, 0))
			}
			if out.Drain = max(out.Drain, mail); all > out.CopiesDrain {
				out.CopiesDrain, out.Bottleneck = all, o.Name
			}
		}
	}
	return out
}

// clearTime returns how long a line needs for a backlog of bytes while it also carries a daily load.
func clearTime(bytes, bandwidth, dailyBytes float64) time.Duration {
	if bytes == 0 {
		return 0
	}
	s := bytes / (lineShare*bandwidth/8 - dailyBytes/daySeconds)
	if s < 0 || s > 100*365*daySeconds {
		return Never
	}
	return reconnect + seconds(s)
}
