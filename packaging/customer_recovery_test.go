package packaging

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"posthouse/simtest/testnet"
	"posthouse/transport/dkim"
)

// TestPartHeadOfficeIsDestroyed checks both ways back for a company with one master candidate and backups at a branch.
func TestPartHeadOfficeIsDestroyed(t *testing.T) {
	media := buildMedia(t)
	for name, recoverCompany := range map[string]func(*disaster){
		"NewMachine": (*disaster).restoreOnNewMachine,
		"AtBranch":   (*disaster).recoverAtBranch,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if c := newCustomer(t, media, 3); c != nil {
				d := prepareDisaster(c)
				recoverCompany(d)
				d.checkCompany()
			}
		})
	}
}

// disaster is a company just before hq is destroyed. Since its backup, Nina was added at plzen and Ota was offboarded.
type disaster struct {
	*customer
	// The key sheet
	key, fingerprint string
	keeper           *office

	eva, nina, ota client
}

func prepareDisaster(c *customer) *disaster {
	c.followREADME()
	d := &disaster{
		customer:    c,
		key:         find(c.t, c.printed, `(AGE-SECRET-KEY-\S+)`),
		fingerprint: find(c.t, c.printed, `Fingerprint: (\S+)`),
	}
	keeper := find(c.t, c.printed, `Location: (\w+)`)
	d.keeper = c.offices[slices.IndexFunc(c.offices, func(o *office) bool { return o.name == keeper })]

	d.eva = c.setUpClient(c.hq).at(c.elsewhere)
	d.nina = c.setUpClient(c.offices[1])
	d.nina.address = "nina@" + customerDomain
	d.ota = d.eva
	d.ota.address = "ota@" + customerDomain
	c.hq.run("posthouse", "user", "add", "ota", "--password", customerPassword)
	c.exchangeInternetMail("Order", d.eva, d.ota)
	c.hq.run("posthouse", "backup", "now", "--all")

	c.hq.run("posthouse", "user", "offboard", "ota", "--yes")
	c.hq.run("posthouse", "user", "add", "nina", "--office", "plzen", "--password", customerPassword)
	c.exchangeInternetMail("Welcome", d.nina)
	return d
}

// restoreOnNewMachine gives the new machine the place of the old one in hq's network.
func (d *disaster) restoreOnNewMachine() {
	d.hq.shell(`systemctl kill --signal=KILL posthouse; systemctl stop posthouse; apt-get purge -y posthouse
		rm -rf /var/lib/posthouse /etc/posthouse`)
	d.logStep("hq is destroyed")
	d.keeper.shell("rm -f /var/lib/posthouse/backups/*/tail-*")              // it may or may not have the last changes
	d.keeper.waitForOutput("hq has been unreachable", "posthouse", "status") // only then does it try hq's public address

	b := (&quickStartReader{customer: d.customer}).openSetup(d.hq)
	b.ClickText("a", "Restore an office")
	b.ClickText("button", "At another office")
	send := b.WaitText("#send-command", "posthouse backup send")
	sending := d.keeper.command("sh", "-c", send)
	var sent bytes.Buffer
	sending.Stdout, sending.Stderr = &sent, &sent
	d.must(d.keeper.name+"# "+send, sending.Start())
	b.WaitText("legend", "Backups stored at "+d.keeper.name)
	b.ClickText("label strong", "hq")
	b.Fill("[name=key]", d.key)
	b.Fill("[name=fingerprint]", d.fingerprint)
	b.ClickText("label span", "It is broken or destroyed")
	b.ClickText("button", "Restore")
	err := sending.Wait()
	d.must("the backup is sent:\n"+sent.String(), err)

	d.hq.waitForOutput("At hq, run: posthouse mesh promote", "posthouse", "status")
	b.WaitText("main", "At hq, run: posthouse mesh promote")
	b.ClickText("a", "Sign in")
	b.Fill("[name=name]", "anna")
	b.Fill("[name=password]", customerPassword+"\n")
	b.ClickText("button", "Promote this office")
	b.ClickText("button", "Promote hq to master")
	d.hq.waitForOutput("posthouse mesh keep-users plzen", "posthouse", "status")
	b.WaitText("#attention", "their access was withdrawn: "+d.ota.address)
	(&quickStartReader{customer: d.customer}).savePicture(b, "discarded")
	b.ClickText("button", "Keep these users")
	b.WaitText("main", "Only that office vouches for them")
	b.ClickText("button", "Keep these users")
	b.WaitText("body", "were restored with their mail")
}

func (d *disaster) recoverAtBranch() {
	plzen, brno := d.offices[1], d.offices[2]
	d.hq.switchOff()
	d.logStep("hq is destroyed")
	plzen.waitForOutput("run at plzen as root: posthouse recover hq", "posthouse", "status")

	recoverHQ := func() (string, error) {
		command := plzen.command("posthouse", "recover", "hq", "--cause", "dead", "--yes")
		command.Stdin = strings.NewReader(d.key + "\n")
		out, err := command.CombinedOutput()
		d.logStep("plzen# posthouse recover hq\n%s", out)
		return string(out), err
	}
	out, _ := recoverHQ() // it stops early if brno stores the backup
	brno.shell(find(d.t, out, `At brno, run as root: (posthouse mesh follow plzen)`))
	brno.waitForOutput(`"master": "plzen"`, "posthouse", "status", "--json")
	_, err := recoverHQ()
	d.must("the recovery has finished", err)

	d.records = slices.DeleteFunc(d.records, func(r dns.RR) bool {
		return r.Header().Rrtype == dns.TypeMX || strings.HasSuffix(r.String(), "\t"+d.hq.publicAddress)
	})
	d.orderPTR(plzen)
	r := &readmeReader{customer: d.customer}
	r.run("plzen", "posthouse office internet plzen", plzen)
}

func (d *disaster) checkCompany() {
	d.waitForMail(d.eva, "Order")
	d.waitForMail(d.nina, "Welcome")
	if _, err := d.ota.subjects(); err == nil || !strings.Contains(err.Error(), "imap: NO") {
		d.t.Errorf("the sign-in of the offboarded user ends with %v", err)
	}
	d.exchangeInternetMail("Invoice", d.eva, d.nina)
	d.must("outgoing mail passes DKIM", d.verifyDKIM("Invoice from "+d.eva.address))
}

// verifyDKIM checks the signature of a message that Postfix has delivered against the published keys.
func (c *customer) verifyDKIM(subject string) error {
	lookUp := func(name string) (values []string, _ error) {
		for _, r := range c.records {
			if txt, ok := r.(*dns.TXT); ok && txt.Hdr.Name == dns.Fqdn(name) {
				values = append(values, strings.Join(txt.Txt, ""))
			}
		}
		return values, nil
	}
	for _, name := range testnet.PostfixFiles("mail/customer/new") {
		stored, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		message := strings.ReplaceAll(string(stored), "\n", "\r\n")
		if !strings.Contains(message, "\r\nSubject: "+subject+"\r\n") {
			continue
		}
		fields, err := dkim.SignedFields(strings.NewReader(message), lookUp, "From")
		if err == nil && len(fields) == 0 {
			err = errors.New("the message has no valid signature")
		}
		return err
	}
	return errors.New("the message has not arrived")
}
