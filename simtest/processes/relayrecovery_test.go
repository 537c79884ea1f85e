package processes

import (
	"bufio"
	"context"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/backup/s3/s3test"
	"posthouse/simtest/testnet"
)

// The company of docs/layouts.md loses an office, its relay server, and then every machine. Each step is in docs/recovery.md.
func TestPartRelayCompanyRecoversFromFires(t *testing.T) {
	t.Parallel()
	in := internetWithPostfix(t)
	if in == nil {
		return
	}
	c := relayCompany{in, NewLedger()}
	endpoint, _ := s3test.StartAt(t, testnet.PostfixAddress)
	c.install()
	c.setUp()
	key := c.turnOnBucket(endpoint)
	worksAndIsBackedUp := func() {
		t.Helper()
		c.awaitCertificates()
		c.everyoneWrites("hq", "plzen")
		c.settles()
		c.relayIsMaster()
		c.typed("hq", "", "backup", "now", "--all")
	}
	worksAndIsBackedUp()

	t.Log("--- hq burns, with the only copies of the backups outside the bucket")
	c.burn("hq")
	c.elect("relay", "plzen")
	c.recoverOffice("plzen", "hq", key)
	worksAndIsBackedUp()

	t.Log("--- the relay server burns")
	c.WaitFor("the offices connect directly", time.Minute, func() bool { return c.path("hq", "plzen") == "direct" })
	c.burn("relay")
	c.elect("hq", "plzen")
	c.recoverRelay()
	worksAndIsBackedUp()

	t.Log("--- everything burns")
	c.burn("hq", "plzen", "relay")
	report := c.typed("hq", bucketCredentials+key, "restore", "hq", "--from", bucketLocation, "--endpoint", endpoint, "--accept-unverified")
	if strings.Contains(report, "revoked") {
		t.Errorf("hq takes the empty machines for its company:\n%s", report)
	}
	t.Log(c.typed("hq", "", "mesh", "promote", "--yes"))
	c.recoverRelay()
	c.recoverOffice("hq", "plzen", key)
	worksAndIsBackedUp()
	t.Logf("%d messages have arrived once each", c.ledger.Total())
}

// burn replaces machines with empty ones.
func (c relayCompany) burn(offices ...string) {
	c.t.Helper()
	for _, office := range offices {
		c.procs[office].Kill()
		if err := os.RemoveAll(c.Node(office).DataDir); err != nil {
			c.t.Fatal(err)
		}
	}
	for _, office := range offices {
		c.start(office)
	}
}

func (c relayCompany) awaitLoss(at, lost string) {
	c.t.Helper()
	c.WaitFor(at+" misses "+lost, time.Minute, func() bool {
		s, _ := c.Status(at)
		return slices.ContainsFunc(s.Members, func(m apitypes.Member) bool { return m.Name == lost && m.IsAbsent() })
	})
}

func (c relayCompany) recoverRelay() {
	c.t.Helper()
	c.awaitLoss("hq", "relay")
	c.t.Log(c.typed("hq", "", "recover", "relay", "--cause", "dead", "--yes"))
	c.paste("relay", c.fromManual("hq", "token add --relay --connect-to relay.company.com"))
	c.serves("relay", 3, time.Minute)
	c.WaitFor("hq reaches the new server", time.Minute, func() bool { return c.path("hq", "relay") == "direct" })
	c.t.Log(c.typed("hq", "", "recover", "relay", "--cause", "dead", "--yes"))
}

// recoverOffice runs posthouse recover, and the join command that it shows on the new machine.
func (c relayCompany) recoverOffice(at, lost, key string) {
	t := c.t
	t.Helper()
	c.awaitLoss(at, lost)
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	command := exec.CommandContext(ctx, c.bin, "recover", lost, "--cause", "dead", "--new-machine", lost, "--yes",
		"--socket", c.Node(at).ControlSocket)
	command.Stdin = strings.NewReader(key)
	out, err := command.StdoutPipe()
	command.Stderr = command.Stdout
	if err := errors.Join(err, command.Start()); err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		t.Log(lines.Text())
		if strings.Contains(lines.Text(), "posthouse join ") {
			c.paste(lost, lines.Text())
		}
	}
	if err := command.Wait(); err != nil {
		t.Fatal(err)
	}
}
