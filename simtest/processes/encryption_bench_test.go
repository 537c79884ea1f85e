package processes

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// BenchmarkEncryptedDelivery compares the rates at which mail reaches an encrypted and a plain branch. The two are in one
// company, on equal loop devices, and both have replicas, because an encrypted office needs a copy. It needs root.
func BenchmarkEncryptedDelivery(b *testing.B) {
	const rounds, messagesPerSession = 6, 250
	m := Up(b, "hq")
	m.addBranchOnLoopDisk("plain", 1)
	if err := api.ChangeReplicas.Do(b.Context(), m.API("hq"), apitypes.ReplicasChange{On: true}); err != nil {
		b.Fatal(err)
	}
	m.addBranchOnLoopDisk("encrypted", 2, "--encrypt")
	if !isEncryptedDirectory(b, filepath.Join(m.Node("encrypted").DataDir, "encrypted")) {
		b.Fatal("the branch is not encrypted")
	}

	m.WaitFor("the branches have replicas", time.Minute, func() bool {
		list, err := api.Replicas.Call(b.Context(), m.API("hq"))
		replicating := slices.DeleteFunc(list.Offices, func(s apitypes.ReplicaStatus) bool {
			return s.Office == "hq" || s.State != apitypes.ReplicasReplicating
		})
		return err == nil && len(replicating) == 2
	})

	domain := m.State().Domain
	rates := map[string][]float64{}
	for b.Loop() {
		for _, office := range slices.Repeat([]string{"plain", "encrypted", "encrypted", "plain"}, rounds) {
			<-time.After(2 * time.Second) // for the previous turn's replica and search index
			rates[office] = append(rates[office], m.measureDeliveryRateTo(office+"@"+domain, messagesPerSession))
		}
	}

	median := func(office string) float64 {
		slices.Sort(rates[office])
		return rates[office][len(rates[office])/2]
	}
	b.ReportMetric(median("plain"), "msg/s-plain")
	b.ReportMetric(median("encrypted")/median("plain"), "encrypted/plain")
}

// addBranchOnLoopDisk adds the nth branch, counting from 1, with a user of the same name.
func (m *Mesh) addBranchOnLoopDisk(name string, n int, joinFlags ...string) {
	newLoopDisk(m.tb, "", filepath.Join(m.Dir, name), 8<<30, "defaults")
	m.Spare(name, 20+n)

	token, err := api.CreateToken.Call(m.tb.Context(), m.API("hq"), apitypes.TokenRequest{BranchOnly: true})
	if err != nil {
		m.tb.Fatal(err)
	}
	hq := m.Node("hq")
	join := []string{"join", token.Secret, "--at", fmt.Sprintf("%s:%d", hq.Address, hq.Ports.Mesh)}
	m.typed(name, "", append(join, joinFlags...)...)
	m.serves(name, 1+n, 30*time.Second)
	m.typed("hq", "correct horse\n", "user", "add", name, "--office", name)
}

// isEncryptedDirectory reports whether a directory on a mounted disk has ext4's attribute for encryption.
func isEncryptedDirectory(tb testing.TB, dir string) bool {
	tb.Helper()
	attributes, _, _ := strings.Cut(run(tb, "lsattr", "-d", dir), " ")
	return strings.Contains(attributes, "E")
}
