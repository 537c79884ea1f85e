package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// codeAtOffice replaces a comparison code in tables, so that the administrator has to get it from the new office.
const codeAtOffice = "ask-the-office"

var expectedOffices = resourceKind[apitypes.ExpectedOffice]{"office", "announced offices", api.ExpectedOffices.Call,
	"NAME STATE FROM HOST CODE EXPIRES",
	func(x apitypes.ExpectedOffice) []any {
		var code, expires string
		if x.State == apitypes.ExpectedUnverified {
			code = codeAtOffice
		}
		if x.SkipCodeCheck {
			code = "waived"
		}
		if x.State == apitypes.ExpectedWaiting {
			expires = x.Expires.Local().Format("2006-01-02 15:04")
		}
		return []any{x.Name, x.State, dash(x.From), x.Host, dash(code), dash(expires)}
	}}

func (a *app) expect() *cobra.Command {
	var (
		r                  apitypes.ExpectRequest
		office             apitypes.Announcement
		file               string
		isList, isWithdraw bool
	)
	c := a.listing(&cobra.Command{Use: "expect [NAME]", Short: "Announce offices, which then join without a token",
		Args: usage(cobra.MaximumNArgs(1)),
		Long: `Announces an office. A machine that asks to join under NAME shows a code, and receives
nothing until you confirm that code with posthouse office verify. Give its public address,
or its private one if both offices share a network or a VPN. An announcement works once,
and replaces an earlier one of the same name.

With --skip-code-check, the first machine that calls from that address joins at once as a
branch-only office. Requests from other addresses, and those that come through HTTPS
because UDP is blocked, still wait: posthouse office pending.

With --file, each line has an office's name and address, and optionally its host name and
display name, separated by commas. With the headings name, from, host and display name,
the columns can have any order. If any line is wrong, no office is announced.

An office whose address is not known (--from "") can join with posthouse office files.`,
		Example: `  posthouse office expect plzen --from 203.0.113.7 --display-name Plzeň
  posthouse office expect --file offices.csv --valid-for 30d
  posthouse office expect --list
  posthouse office expect plzen --withdraw`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) (err error) {
			ctx := c.Context()
			hasName, hasAddress := len(args) == 1, c.Flags().Changed("from")
			switch {
			case isList && !hasName:
				all, err := api.ExpectedOffices.Call(ctx, n)
				if err != nil {
					return err
				}
				return expectedOffices.print(a, all)
			case isWithdraw && hasName:
				return a.withdrawAnnouncement(ctx, n, args[0])
			case hasAddress && hasName:
				office.Name = args[0]
				r.Offices = []apitypes.Announcement{office}
			case file != "" && !hasName:
				if r.List, err = a.readLimited(file, apitypes.MaxAnnouncementListBytes); err != nil {
					return &ExitError{exNoInput, err}
				}
			default:
				return &ExitError{exUsage, errors.New("specify NAME with --from or --withdraw, or else only --file or --list\n" +
					"For details, see posthouse office expect --help")}
			}
			return a.announce(ctx, n, r)
		})})
	flags := c.Flags()
	flags.StringVar(&office.From, "from", "", "IP address or DNS name that the office calls from; a private one within one network")
	flags.StringVar(&office.Host, "host", "", "host name of the office (default: NAME in the company's first domain)")
	flags.StringVar(&office.DisplayName, "display-name", "", "display name in web pages and messages, such as Plzeň")
	flags.StringVar(&file, "file", "", `CSV file or workbook with one office per line, or "-" for standard input`)
	flags.BoolVar(&r.SkipCodeCheck, "skip-code-check", false, "trust the address: admit the office without confirming its code")
	flags.BoolVar(&r.Encrypt, "encrypt", false, "make the office encrypt its disk. "+apitypes.EncryptionPrice)
	r.Hours = 14 * 24
	flags.Var(validity{&r.Hours, 1}, "valid-for", "time until the announcement expires, such as 2h or 7d; at most 30d")
	flags.BoolVar(&isList, "list", false, "list the announcements and their states")
	flags.BoolVar(&isWithdraw, "withdraw", false, "end the announcement of NAME")
	c.MarkFlagsMutuallyExclusive("from", "file", "list", "withdraw")
	c.MarkFlagsMutuallyExclusive("file", "host")
	c.MarkFlagsMutuallyExclusive("file", "display-name")
	return c
}

func (a *app) announce(ctx context.Context, n *api.Client, r apitypes.ExpectRequest) error {
	status, err := api.Status.Call(ctx, n)
	if err != nil {
		return err
	}
	added, err := api.ExpectOffices.Call(ctx, n, r)
	if err != nil {
		return err
	}

	if warning := apitypes.ListWarning(added); warning != "" {
		fmt.Fprintln(a.Err, "Warning:", warning)
	}
	if err := expectedOffices.print(a, added); err != nil || a.json {
		return err
	}
	fmt.Fprintf(a.Out, "\nAt the new office, enter %s in the installer, or run: posthouse join %s\n", status.Host, status.Host)
	if r.Encrypt {
		a.line(apitypes.EncryptionPrice)
	}
	if r.SkipCodeCheck {
		a.line(apitypes.CodeCheckWarning)
	} else {
		a.line("Then confirm the code that it shows: posthouse office verify NAME CODE")
	}
	return nil
}

func (a *app) withdrawAnnouncement(ctx context.Context, n *api.Client, name string) error {
	if err := api.WithdrawAnnouncement.Do(ctx, n, name); err != nil {
		return err
	}
	if a.json {
		return a.print(map[string]string{"withdrawn": name}, "", nil)
	}
	fmt.Fprintf(a.Out, "Withdrew the announcement of %s.\n", name)
	return nil
}

// readLimited reads a file, or standard input for "-", up to one byte beyond a size limit.
func (a *app) readLimited(name string, maxBytes int64) ([]byte, error) {
	if name == "-" {
		return io.ReadAll(io.LimitReader(a.In, maxBytes+1))
	}
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, maxBytes+1))
}

// anyCardNote names the requirements of a disk that does not select a network card.
const anyCardNote = "Without --mac, the disk's static address needs a machine with only one network card\n" +
	"and with Netplan (the package netplan.io), which the Posthouse VM image has."

func (a *app) setupFiles() *cobra.Command {
	var (
		r   apitypes.SetupFilesRequest
		dir string
	)
	c := a.listing(&cobra.Command{Use: "files NAME", Short: "Write the files that set up an announced office without any input",
		Args: usage(cobra.ExactArgs(1)),
		Long: `Writes two files for an office that was announced with posthouse office expect:

  NAME.preseed     answers for the package's installer: debconf-set-selections NAME.preseed
  NAME-cidata.iso  a cloud-init disk to attach to a virtual machine

Attach the disk as a CD to the Posthouse VM image, or to another Debian with cloud-init. Unless
this office is connected to a package repository, the machine must already have the package.
` + anyCardNote + `

Both files contain the same single-use join token, so keep them secret. The office joins from
any address, and its code need not be compared. Earlier files for the office stop working.`,
		Example: `  posthouse office files plzen
  posthouse office files plzen --address 192.168.1.10/24 --gateway 192.168.1.1 --dns 192.168.1.1`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			r.Name = args[0]
			return a.writeSetupFiles(c.Context(), n, r, dir)
		})})
	flags := c.Flags()
	flags.StringVar(&dir, "to", ".", "folder to write the files to")
	flags.StringSliceVar(&r.Addresses, "address", nil, "static address with its prefix length, such as 192.168.1.10/24 (default: DHCP)")
	flags.StringSliceVar(&r.Gateways, "gateway", nil, "address of the router")
	flags.StringSliceVar(&r.DNS, "dns", nil, "addresses of up to three DNS servers")
	flags.StringSliceVar(&r.SearchDomains, "search-domain", nil, "domain that completes short names, such as company.local; needs --address")
	flags.StringVar(&r.MAC, "mac", "", "MAC address of the network card that gets the static address from the disk")
	flags.StringArrayVar(&r.SSHKeys, "ssh-key", nil, "public SSH key for the disk, as the line of a .pub file")
	return c
}

// writeSetupFiles opens temporary files before it asks for the contents, so that an unwritable folder does not end the earlier
// files. They have the mode 0600, which a rename keeps even if it replaces a readable file.
func (a *app) writeSetupFiles(ctx context.Context, n *api.Client, r apitypes.SetupFilesRequest, dir string) error {
	paths := []string{filepath.Join(dir, r.Name+".preseed"), filepath.Join(dir, r.Name+"-cidata.iso")}
	var temporary []*os.File
	for range paths {
		file, err := os.CreateTemp(dir, ".posthouse-")
		if err != nil {
			return fmt.Errorf("write to %s: %w", dir, err)
		}
		defer os.Remove(file.Name())
		defer file.Close()
		temporary = append(temporary, file)
	}
	files, err := api.CreateSetupFiles.Call(ctx, n, r)
	if err != nil {
		return err
	}
	for i, content := range [][]byte{[]byte(files.Preseed), files.Disk} {
		_, err := temporary[i].Write(content)
		if err := cmp.Or(err, temporary[i].Close()); err != nil {
			return err
		}
		if err := os.Rename(temporary[i].Name(), paths[i]); err != nil {
			return err
		}
	}
	if a.json {
		return a.print(map[string]any{"preseed": paths[0], "disk": paths[1], "expires": files.Expires}, "", nil)
	}
	fmt.Fprintf(a.Out, "Wrote %s and %s. Keep them secret: they admit one machine until %s.\nEarlier files for %s no longer work.\n",
		paths[0], paths[1], files.Expires.Local().Format("2006-01-02 15:04 MST"), r.Name)
	if len(r.Addresses) > 0 && r.MAC == "" {
		fmt.Fprintln(a.Out, anyCardNote)
	}
	return nil
}
