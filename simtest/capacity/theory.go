package capacity

import (
	"fmt"
	"slices"
	"time"
)

// WaitMD1 returns the mean queueing delay for rate random arrivals per second and a constant service time (M/D/1, by
// the Pollaczek-Khinchine formula). It returns the maximum duration if the queue is overloaded.
func WaitMD1(rate float64, service time.Duration) time.Duration {
	load := rate * service.Seconds()
	if load >= 1 {
		return Never
	}
	return seconds(load * service.Seconds() / (2 * (1 - load)))
}

// Drain returns the fluid limit of the time to clear the backlog after an outage of length cut. Messages keep arriving
// at coming per second, and each takes service. It returns the maximum duration if the link is overloaded.
func Drain(cut time.Duration, coming float64, service time.Duration) time.Duration {
	if service <= 0 {
		return 0
	}
	going := 1 / service.Seconds()
	if coming >= going {
		return Never
	}
	return seconds(coming * cut.Seconds() / (going - coming))
}

// day is the percentage of a working day's mail that is sent in each hour: nearly all from 08:00 to 18:00, peaking
// before noon.
var day = [24]float64{.5, .5, .5, .5, .5, .5, .5, 3, 9, 12, 12, 10, 7, 9, 10, 9, 6, 4, 2, 1, 1, .7, .5, .3}

// Company describes a company in terms that its administrator knows.
type Company struct {
	Offices   int
	People    int           // users per office
	Mail      float64       // messages per user per working day, counted per recipient
	Size      float64       // bytes per message
	Inside    float64       // share of messages that stay within an office, 0 to 1
	Outside   float64       // share that goes to the Internet; as many arrive from it
	Bandwidth float64       // bits per second of each office's connection, each way
	Latency   time.Duration // one way
	Cut       time.Duration
	Seed      uint64
	GroupMail float64 // messages per day to a group of all users
	Replicas  bool
	Archive   bool
	Backups   bool // stored at the first office
}

// mesh returns the company with the default roles: three master candidates, and branch-only offices after them.
func (c Company) mesh() Mesh {
	m := Mesh{Daily: float64(c.Offices*c.People) * c.Mail, Size: c.Size, Inside: c.Inside, Outside: c.Outside, Incoming: c.Outside,
		Groups:    []Group{{c.GroupMail, slices.Repeat([]float64{float64(c.People)}, c.Offices)}},
		IsWorkday: true, Replicas: c.Replicas, Archive: c.Archive}
	for i := range c.Offices {
		m.Offices = append(m.Offices, Office{Name: fmt.Sprint("office ", i+1), Users: c.People, Bandwidth: c.Bandwidth, BranchOnly: i >= 3})
	}
	if c.Backups {
		m.Backups = m.Offices[0].Name
	}
	return m
}

// Answer is the capacity estimate for a Company. Figures about one office are for the last, which has no special role.
type Answer struct {
	Daily       float64       // messages sent per day in the company
	Busy        float64       // total messages per second between offices in the peak hour
	Waiting     float64       // peak number of queued messages if one office is cut off at the worst time
	AtPeers     float64       // bytes that they need at each of the other offices
	AtOffice    float64       // bytes that they need at the isolated office
	Drain       time.Duration // time to deliver them, by the fluid limit
	Line        float64       // utilization of an office's connection in the peak hour, 0 to 1
	Wait        time.Duration // mean queueing delay in the peak hour (M/D/1)
	MasterRate  float64       // messages per second through the master in the peak hour
	MasterDaily float64       // bytes of Internet mail per day, both directions
	Simulated   Outcome       // the message-level model, run over the outage and the drain
	Thinned     bool          // the model ran with fewer offices to limit the number of messages
	Loads       []Load        // of the first four offices; the others are like the fourth
	Outages     []Outage      // of the same offices
}

// maxMessages limits the messages that are simulated for one estimate.
const maxMessages = 3e6

// Answer computes the estimate.
func (c Company) Answer() Answer {
	var a Answer
	mesh := c.mesh()
	e, last := mesh.Estimate(), c.Offices-1
	a.Loads = e.Loads[:min(c.Offices, 4)]
	for i := range a.Loads {
		a.Outages = append(a.Outages, e.Outage(i, c.Cut))
	}
	peak, _ := worst(time.Hour)
	busiest := peak / 3600
	a.Daily = mesh.Daily + c.GroupMail
	a.Busy = (mesh.Daily*(1-c.Inside-c.Outside) + c.GroupMail*float64(last)) * busiest
	out := c.Outside * mesh.Daily // as much comes in
	a.MasterRate, a.MasterDaily = 2*out*busiest, 2*out*Wire(c.Size)

	// Copies yield to mail, so only mail delays mail.
	l := e.Loads[last]
	a.Line, a.Wait = l.Line, WaitMD1(max(l.Sent.Mail, l.Received.Mail)/Wire(c.Size)*busiest, seconds(Wire(c.Size)*8/c.Bandwidth))

	o := e.Outage(last, c.Cut)
	a.Waiting, a.AtOffice, a.AtPeers, a.Drain = o.Waiting, o.AtOffice, o.AtPeers/float64(last), o.Drain
	oneWay := o.Waiting / 2
	m := Model{Seed: c.Seed, Offices: c.Offices, Rate: oneWay / max(c.Cut.Seconds(), 1), Size: c.Size, Bandwidth: c.Bandwidth,
		Latency: c.Latency,
		Length:  c.Cut + 2*min(max(a.Drain, 5*time.Minute), 12*time.Hour), Cut: true, To: c.Cut}
	if most := maxMessages / (m.Rate * m.Length.Seconds()); float64(m.Offices) > most {
		m.Offices, a.Thinned = int(max(2, most)), true
	}
	a.Simulated = m.Run()
	return a
}

// worst returns the share of a day's mail in the busiest period of length d, and in the hour after it. Periods wrap at
// midnight.
func worst(d time.Duration) (share, after float64) {
	hours := d.Hours()
	for begin := range 24 {
		sum, left, h := 0.0, hours, begin
		for ; left > 0; h++ {
			sum += day[h%24] / 100 * min(left, 1)
			left--
		}
		if sum > share {
			share, after = sum, day[h%24]/100
		}
	}
	return share, after
}
