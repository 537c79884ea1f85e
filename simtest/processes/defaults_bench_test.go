package processes

import (
	"slices"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// BenchmarkDefaultLayoutDelivery is BenchmarkDeliveryBetweenOffices in a company with one master candidate, replicas and backups.
// A turn spans several rounds of the continuous backup, and the pause keeps the last one out of the other company's turn.
func BenchmarkDefaultLayoutDelivery(b *testing.B) {
	before, now := upDefaultLayouts(b)
	compareDeliveryRates(b, before, now, 3, func(m *Mesh) float64 {
		<-time.After(4 * time.Second)
		return m.measureDeliveryRate(1500)
	})
}

// BenchmarkDefaultLayoutIdleTraffic compares the QUIC packets that idle offices send with those of the latest release, in the same
// two minutes.
func BenchmarkDefaultLayoutIdleTraffic(b *testing.B) {
	const window = 2 * time.Minute
	before, now := upDefaultLayouts(b)
	<-time.After(75 * time.Second) // until the connections of the first backups have closed

	sent := map[*Mesh]int64{}
	for b.Loop() {
		sent[before] -= before.sentBytes()
		sent[now] -= now.sentBytes()
		<-time.After(window)
		sent[before] += before.sentBytes()
		sent[now] += now.sentBytes()
	}
	b.ReportMetric(float64(sent[before])/b.Elapsed().Seconds(), "B/s-release")
	b.ReportMetric(float64(sent[now])/float64(sent[before]), "now/release")
}

// upDefaultLayouts starts the latest release and this version, each with the copies that a new company gets.
func upDefaultLayouts(b *testing.B) (before, now *Mesh) {
	before = upWith(b, latestRelease(b).program(b), three, "--random-ports", "--no-meetings")
	now = Up(b, three...)
	before.useDefaultLayout()
	now.useDefaultLayout()

	status, err := api.OfficeBackup.Call(b.Context(), now.API("hq"))
	if err != nil || status.Continuous == nil {
		b.Fatalf("hq has no continuous backup: %+v, %v", status, err)
	}
	return before, now
}

// useDefaultLayout leaves hq as the only candidate, turns on replicas and backups, and waits for the first copies.
func (m *Mesh) useDefaultLayout() {
	branches := three[1:]
	for _, office := range branches {
		m.typed("hq", "", "office", "set", office, "--candidate=false", "--yes")
	}
	ctx, hq := m.tb.Context(), m.API("hq")
	if err := api.ChangeReplicas.Do(ctx, hq, apitypes.ReplicasChange{On: true}); err != nil {
		m.tb.Fatal(err)
	}
	if err := api.ChangeBackup.Do(ctx, hq, apitypes.BackupChange{To: "praha", Keep: new(apitypes.ProposedRetention())}); err != nil {
		m.tb.Fatal(err)
	}
	if err := api.BackUpNow.Do(ctx, hq, apitypes.BackupRequest{AllOffices: true}); err != nil {
		m.tb.Fatal(err)
	}

	for _, office := range three {
		m.WaitFor(office+" is backed up", time.Minute, func() bool {
			status, err := api.OfficeBackup.Call(ctx, m.API(office))
			return err == nil && !status.At.IsZero() && !status.Running
		})
	}
	isBehind := func(s apitypes.ReplicaStatus) bool {
		return s.Office != "hq" && s.State != apitypes.ReplicasReplicating
	}
	m.WaitFor("the branches have replicas", time.Minute, func() bool {
		list, err := api.Replicas.Call(ctx, hq)
		return err == nil && len(list.Offices) >= len(branches) && !slices.ContainsFunc(list.Offices, isBehind)
	})
}

// sentBytes returns what all offices have sent to each other since they started.
func (m *Mesh) sentBytes() (total int64) {
	for _, n := range m.State().Nodes {
		health, err := api.OfficeHealth.Call(m.tb.Context(), n.API(), "") // without a name, it asks no other office
		if err != nil {
			m.tb.Fatal(err)
		}
		for _, t := range health.Traffic {
			total += t.SentBytes
		}
	}
	return total
}
