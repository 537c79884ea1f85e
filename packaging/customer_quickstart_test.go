package packaging

import (
	"net/mail"
	"os"
	"path/filepath"
	"strings"

	"posthouse/appliance/webapp/browsertest"
	"posthouse/simtest/testnet"
)

// quickStartReader is an administrator who follows docs/quick-start.md. After apt, it has only a browser at each office's desk,
// the routers and the DNS servers.
type quickStartReader struct {
	*customer
	manual  string               // the quick start, and the page about the Internet that it leads through
	console *browsertest.Browser // at hq

	backupKey string // from the setup page
}

func testQuickStart(c *customer) {
	r := &quickStartReader{customer: c}
	for _, name := range []string{"quick-start.md", "internet.md"} {
		page, err := os.ReadFile("../docs/" + name)
		if err != nil {
			c.t.Fatal(err)
		}
		r.manual += string(page)
	}
	c.network.WaitForLinks()
	plzen := c.offices[1]

	r.setUpFirstOffice()
	r.connectToInternet()
	r.exchangeTestMessage()
	atBranch := r.addBranch(plzen)
	r.addUser(plzen)
	r.protect()
	r.publishRemainingRecords()
	r.addLocalEntry(plzen)

	petr := c.setUpClient(plzen)
	c.exchangeInternetMail("Order", petr)
	r.open("Offices", "What if?")
	r.console.WaitText("#whatif-plzen .cut", "Its users keep working")
	r.savePicture(r.console, "whatif")

	c.network.CutLine(plzen.name)
	atBranch.Open("https://" + petr.settings.IMAP.Host + "/")
	atBranch.Fill("[name=name]", petr.address)
	atBranch.Fill("[name=password]", customerPassword+"\n")
	atBranch.WaitText("body", "Order")
	r.savePicture(atBranch, "webmail-cut-off")
	c.logStep("Petr reads the webmail while plzen is cut off")
}

// click clicks a control whose label the manual must name.
func (r *quickStartReader) click(b *browsertest.Browser, selector, label string) {
	r.t.Helper()
	if !strings.Contains(r.manual, label+"**") {
		r.t.Errorf("the manual does not name %q", label)
	}
	b.ClickText(selector, label)
}

// open opens a page of the console from the sidebar.
func (r *quickStartReader) open(section, tab string) {
	r.t.Helper()
	r.console.ClickText("#sidebar a", section)
	r.console.WaitText("#sidebar [aria-current]", section)
	r.console.ClickText(".page-tabs a", tab)
	r.console.WaitText(".page-tabs [aria-current]", tab)
}

// savePicture saves a screenshot if PICTURES names a directory.
func (r *quickStartReader) savePicture(b *browsertest.Browser, name string) {
	if dir := os.Getenv("PICTURES"); dir != "" {
		b.Screenshot(filepath.Join(dir, "customer-"+name+".png"))
	}
}

// openSetup installs the package, and enters the setup code at the address that the installer prints.
func (r *quickStartReader) openSetup(o *office) *browsertest.Browser {
	out := o.install("apt install ./posthouse_*.deb")
	b := browsertest.StartWithProxy(r.t, o.desk.StartProxy(r.t))
	b.Open(find(r.t, out, `Address: +(https://\S+)`))
	b.Fill("[name=code]", find(r.t, out, `Setup code: (\S+)`)+"\n")
	r.logStep("the setup page of %s is open", o.name)
	return b
}

func (r *quickStartReader) setUpFirstOffice() {
	b := r.openSetup(r.hq)
	r.console = b
	r.click(b, "button", "Set up the first office")
	b.Fill("[name=domain]", customerDomain)
	b.Fill("[name=admin]", "anna")
	b.Fill("[name=password]", customerPassword)
	b.Fill("[name=again]", customerPassword)
	r.click(b, "button", "Create")
	r.backupKey = find(r.t, b.WaitText(".key-sheet pre", "AGE-SECRET-KEY-"), `(AGE-SECRET-KEY-[0-9A-Z]{59})`)

	b.ClickText("a", "Sign in")
	b.Fill("[name=name]", "anna")
	b.Fill("[name=password]", customerPassword+"\n")
	b.WaitText("h1", "Connect to the Internet")
	r.logStep("hq is set up")
}

func (r *quickStartReader) connectToInternet() {
	b := r.console
	b.Fill("#sending [name=domain]", "example.net")
	r.click(b, "button", "Test port 25")
	b.WaitText("#sending", "so port 25 is open")

	b.Fill("[name=public]", r.hq.publicAddress+"\n")
	advice := b.WaitText("#receiving", "the port forward is probably missing")
	to := find(r.t, advice, `forward these ports to ([\d.]+):`)
	r.forward(r.hq, "tcp", find(r.t, advice, `: ([\d, ]+) \(TCP\)`), to)
	r.forward(r.hq, "udp", find(r.t, advice, `(\d+) \(UDP\)`), to)
	b.WaitText("#sending", "(PTR) record to "+r.hq.host())
	r.orderPTR(r.hq)

	r.click(b, "#records a", "View records")
	r.publish(b.Download(`a[href="/domain/dns/zone?when=now"]`))
	b.ClickText(".page-tabs a", "Connect to the Internet")
	b.ClickText("#trust a", "Set up certificate")
	b.ClickText("button", "Request certificate from Let's Encrypt")
	b.WaitText("#authority", "Let's Encrypt")
	r.logStep("the ports are forwarded, the first records are published, and the certificate is requested")
}

func (r *quickStartReader) exchangeTestMessage() {
	b := r.console
	r.open("Domains and DNS", "Connect to the Internet")
	b.Fill("[name=to]", testnet.PostfixUser)
	b.ClickText("button", "Send a test message")
	b.WaitText("#proof", "Out: mx.example.net accepted the message")

	eventually(r.t, "Postfix delivers the test message", func() bool { return len(r.network.PostfixMail()) > 0 })
	replyTo, err := mail.ParseAddress(r.network.PostfixMail()[0].Get("Reply-To"))
	if err != nil {
		r.t.Fatal(err)
	}
	r.sendFromOutside(replyTo.Address, "Re: test")
	b.WaitText("#proof", find(r.t, r.manual, `the page says "([^"]+)"`))
	r.logStep("the reply to the test message has arrived")
}

// addBranch adds a branch-only office, and returns the browser at its desk.
func (r *quickStartReader) addBranch(o *office) *browsertest.Browser {
	b := r.console
	r.open("Offices", "Add office")
	b.Fill("#announce [name=name]", o.name)
	b.Fill("#announce [name=from]", o.publicAddress)
	r.click(b, "#announce button", "Announce")
	b.WaitText("#expected", o.name)

	atBranch := r.openSetup(o)
	atBranch.ClickText("button", "Join existing offices")
	atBranch.Fill("[name=at]", r.hq.host()+"\n")
	atBranch.ClickText("button", "Send join request")
	code := find(r.t, atBranch.Text("#office-code"), "("+officeCodePattern.String()+")")
	r.savePicture(atBranch, "branch-code")

	b.Fill("#codes [name=code]", code)
	b.Click("#codes [name=role][value=branch-only]")
	r.savePicture(b, "confirm-code")
	r.click(b, "#codes button", "Confirm code")
	atBranch.WaitText("h1", "This office is ready")
	r.logStep("%s has joined, and its code is confirmed", o.name)
	return atBranch
}

func (r *quickStartReader) addUser(o *office) {
	b := r.console
	r.open("Users", "Users")
	b.ClickText("summary", "New user")
	b.Fill(".add [name=address]", o.user)
	b.Press("Tab")
	b.Press("Tab")
	b.Type(o.name) // selects the office
	b.WaitText(".add [name=home]", o.name)
	b.Fill(".add [name=password]", customerPassword)
	b.ClickText("button", "Create user")
	b.WaitText("main", o.user+" now has a mailbox at "+o.name)
	b.ClickText("a", "Back")
}

func (r *quickStartReader) protect() {
	b := r.console
	r.open("Replicas and backups", "Protect the company")
	b.Fill("#backups [name=key]", r.backupKey)
	r.click(b, "button", "Confirm the key")
	b.WaitGone("#backups [name=key]")
	b.WaitText("#backups .pill", "on")
	b.Click("#archive [name=on]")
	b.Press("Shift+Tab")
	b.Type("10") // selects the period
	r.click(b, "button", "Turn on the selected")
	b.WaitText("main", "Nothing is left to decide here")
	r.savePicture(b, "protect")
	r.logStep("the company is protected")
}

func (r *quickStartReader) publishRemainingRecords() {
	b := r.console
	r.open("Domains and DNS", "DNS")
	r.publish(b.Download(`a[href="/domain/dns/zone"]`))
	b.Reload() // as the page says
	b.WaitText("h1", "DNS records are correct")
}

func (r *quickStartReader) addLocalEntry(o *office) {
	b := r.console
	r.open("Domains and DNS", "Local DNS")
	b.Click("#" + o.name + " summary")
	r.addLocalDNS(o, b.WaitText("#"+o.name+" pre", "host-record="))
	r.savePicture(b, "local-dns")
}
