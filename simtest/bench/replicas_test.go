package bench

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func (m *mesh) setReplicas(b *testing.B, on bool) {
	b.Helper()
	if _, err := api.ChangeReplicas.Call(b.Context(), m.API("hq"), apitypes.ReplicasChange{On: on}); err != nil {
		b.Fatal(err)
	}
	if on {
		m.waitForReplicas(b)
		return
	}
	m.WaitFor("the replicas to be removed", time.Minute, func() bool {
		report, err := api.OfficeReplicas.Call(b.Context(), m.API("hq"))
		return err == nil && len(report.Stored) == 0
	})
}

func (m *mesh) waitForReplicas(b *testing.B) {
	b.Helper()
	m.WaitFor("current replicas", 30*time.Minute, func() bool {
		time.Sleep(200 * time.Millisecond) // asking costs the home CPU time too
		report, err := api.OfficeReplicas.Call(b.Context(), m.API("plzen"))
		return err == nil && !slices.ContainsFunc(report.Outgoing, func(x apitypes.OutgoingReplica) bool { return !x.IsComplete || x.Lag > 0 })
	})
}

// waitForIndex waits until plzen has indexed the mail that it has received.
func (m *mesh) waitForIndex(b *testing.B) {
	b.Helper()
	time.Sleep(26 * time.Second) // the indexer's longest pause after a burst of mail; see mailstore/access/indexer.go
	m.WaitFor("an idle indexer", 10*time.Minute, func() bool {
		before := m.plzen.cpu()
		time.Sleep(2 * time.Second)
		return m.plzen.cpu()-before < 50*time.Millisecond
	})
}

// BenchmarkReplicaCPU compares the home's CPU time per delivered message with and without replicas. The
// runs alternate, each on a new company. The time is read when the replicas are current, and again when
// the search index is too.
func BenchmarkReplicaCPU(b *testing.B) {
	const repetitions = 3
	for _, c := range []struct {
		entry          string
		size, messages int
	}{{"hq", 4 << 10, 10000}, {"plzen", 4 << 10, 10000}, {"hq", 100 << 10, 2000}, {"plzen", 100 << 10, 2000}} {
		cpu, cpuWithIndex := map[bool][]time.Duration{}, map[bool][]time.Duration{}
		for i := range 2 * repetitions {
			on := i%2 == 1
			b.Run(fmt.Sprintf("at=%s/%dKiB/on=%v", c.entry, c.size>>10, on), func(b *testing.B) {
				m := up(b)
				m.setReplicas(b, on)
				cs := m.inboxes(b)
				had, before := m.delivered(b, cs), m.plzen.cpu()
				send(b, load{address: m.smtp(c.entry), sessions: 10, messages: c.messages, size: c.size, to: m.to})
				if m.settle(b, cs, had+c.messages); on {
					m.waitForReplicas(b)
				}
				cpu[on] = append(cpu[on], m.plzen.cpu()-before)
				m.waitForIndex(b)
				cpuWithIndex[on] = append(cpuWithIndex[on], m.plzen.cpu()-before)
			})
		}
		if len(cpu[true]) == 0 || len(cpu[false]) == 0 {
			continue // not selected
		}
		what := fmt.Sprintf("home with replicas, %d KiB accepted at %s", c.size>>10, c.entry)
		table = append(table, cpuRatio(what, cpu, c.messages), cpuRatio("the same, including the search index", cpuWithIndex, c.messages))
	}
}

// cpuRatio compares the median CPU times of the runs with replicas (true) and without.
func cpuRatio(what string, cpu map[bool][]time.Duration, messages int) line {
	with, without := quantile(cpu[true], 0.5), quantile(cpu[false], 0.5)
	return line{what: what, cost: each(with, messages),
		rest: fmt.Sprintf("%.2f times the %s without", float64(with)/float64(without), each(without, messages))}
}

// BenchmarkFirstCopy measures the first copy of POSTHOUSE_GIGABYTES (default 1) in messages of 100 KiB.
func BenchmarkFirstCopy(b *testing.B) {
	const size = 100 << 10
	gigabytes, err := strconv.Atoi(os.Getenv("POSTHOUSE_GIGABYTES"))
	if err != nil {
		gigabytes = 1
	}
	m, messages := up(b), gigabytes*1e9/size+1
	send(b, load{address: m.smtp("plzen"), sessions: 10, messages: messages, size: size, to: m.to[:1]})
	m.settle(b, m.inboxes(b), messages)
	m.Kill("plzen") // a new process does not keep the memory that the filling needed
	m.Start("plzen")
	m.find()
	m.WaitFor("a master", time.Minute, func() bool { s, err := m.Status("hq"); return err == nil && s.Health.OK })
	began := time.Now()
	m.setReplicas(b, true)
	took := time.Since(began)
	add(b, line{what: fmt.Sprintf("first copy of %d GB in one folder", gigabytes),
		rate: fmt.Sprintf("%.0f MB/s", float64(messages)*size/1e6/took.Seconds()),
		rest: "peak resident memory: home " + mebibytes(m.plzen.memory("VmHWM")) + ", replica " + mebibytes(m.hq.memory("VmHWM"))})
}
