package cli

import (
	"fmt"
	"os"

	"posthouse/appliance/demo"
)

// demoPrinter prints what a user needs to know about a running demo.
type demoPrinter struct {
	*app
	s       *demo.State
	dirFlag string // "" if the commands find the demo without --dir
}

// command returns the command line for a subcommand of demo.
func (p demoPrinter) command(name string) string { return os.Args[0] + " demo " + name + p.dirFlag }

// consoleURL names the sign-in page, because / shows the webmail to a browser that is signed in to it.
func consoleURL(n demo.Node) string {
	return fmt.Sprintf("https://%s:%d/login", n.Address, n.Ports.HTTPS)
}

func (p demoPrinter) printGuide(link string) {
	fmt.Fprintf(p.Out, `Posthouse: one mail domain on %d offices, with no shared server or disk.
They are running on this machine, with sample mail.

    Open  %s

Cut a line there, and watch the mail queue and arrive.
Mail clients and passwords:  %s
`, len(p.s.Nodes), link, p.command("info"))
}

// printAccess prints the addresses and passwords.
func (p demoPrinter) printAccess() {
	s := p.s
	ports := s.Nodes[0].Ports
	if link := s.GuideLink(); link != "" {
		fmt.Fprintf(p.Out, "Guide: %s\n\n", link)
	}
	if len(s.Users) > 0 {
		fmt.Fprintf(p.Out, "Webmail: https://%s:%d/webmail\n", s.Nodes[0].Address, ports.HTTPS)
		fmt.Fprintf(p.Out, "Sign in as %s with the password %s\n\n", s.Users[0].Address, s.Users[0].Password)
	}

	p.print(nil, "OFFICE ADDRESS ADMIN-CONSOLE LOG", func(add func(...any)) {
		for _, n := range s.Nodes {
			add(n.Name, n.Address, consoleURL(n), n.LogFile)
		}
	})
	if len(s.Cuts) > 0 {
		p.printCuts(s.Cuts, nil)
	}

	fmt.Fprintf(p.Out,
		"\nPorts at every office: SMTP %d, submission %d (STARTTLS) and %d (TLS), IMAP %d (STARTTLS) and %d (TLS), HTTPS %d, mesh %d/udp\n",
		ports.SMTP, ports.Submission, ports.Submissions, ports.IMAP, ports.IMAPS, ports.HTTPS, ports.Mesh)
	if ports.POP3S != 0 {
		fmt.Fprintf(p.Out, "Once they are turned on: POP3 %d (TLS), LDAP address book %d (TLS)\n", ports.POP3S, ports.LDAPS)
	}
	fmt.Fprintf(p.Out, "CA certificate to trust: %s\n", s.CAFile)
	if s.Guide != nil && s.Guide.BackupKeyFile != "" {
		fmt.Fprintf(p.Out, "The backup key is in %s\n", s.Guide.BackupKeyFile)
	}
	fmt.Fprintf(p.Out, "Sign in to any admin console as %s with the password %s\n\n", s.Admin.Name, s.Admin.Password)

	p.print(nil, "USER PASSWORD HOME", func(add func(...any)) {
		for _, u := range s.Users {
			add(u.Address, u.Password, u.Home)
		}
	})
}

// printSuggestions prints commands to try, in an order in which they work.
func (p demoPrinter) printSuggestions() {
	s := p.s
	if len(s.Users) == 0 {
		return
	}
	first := s.Users[0]
	last := s.Users[len(s.Users)-1]
	head := s.Nodes[0]
	killed := s.Nodes[len(s.Nodes)-1]
	suggest := func(format string, args ...any) { fmt.Fprintf(p.Out, "  "+format+"\n", args...) }

	fmt.Fprintf(p.Out, "\nThe group %s has one member from each office; %s is an alias of %s.\n", s.Group, s.Alias, first.Address)
	fmt.Fprintf(p.Out, "Mail to anybody@%s goes to the simulated Internet and is saved in %s.\n", s.Outside.Domain, s.Outside.MailDir)

	fmt.Fprintln(p.Out, "\nTry:")
	suggest("%s status --socket %s", os.Args[0], head.ControlSocket)
	suggest("%s --from %s --to %s", p.command("send"), first.Address, last.Address)
	suggest("%s %s     # then send again, and restart the office:", p.command("kill"), killed.Name)
	suggest("%s %s", p.command("start"), killed.Name)
	suggest("curl -k --ssl-reqd -u %s:%s imap://%s:%d/INBOX -X 'FETCH 1:* ENVELOPE'",
		last.Address, last.Password, killed.Address, killed.Ports.IMAP)
	suggest("%s --from %s --with %s,%s", p.command("meet"), last.Address, first.Address, s.Rooms[0].Address)
	suggest("https://%s:%d/plan      # find a meeting time; sign in as any user above", head.Address, head.Ports.HTTPS)
	if s.Filter != nil {
		suggest("%s --from boss@strict.example --to %s      # rejected: forged sender", p.command("send"), first.Address)
	}

	fmt.Fprintf(p.Out, "\nCut a line, and watch the Overview as %s at %s\n", s.Admin.Name, consoleURL(head))
	if len(s.Nodes) > 2 {
		suggest("%s %s %s     # another office relays between them", p.command("cut"), head.Name, s.Nodes[1].Name)
	}
	suggest("%s %s     # the office works alone, and its mail waits", p.command("cut"), s.Nodes[min(1, len(s.Nodes)-1)].Name)
	suggest("%s", p.command("heal"))
}
