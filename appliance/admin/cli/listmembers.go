package cli

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/mailinglists/memberfile"
)

// listMembers returns the command "mailing-list member".
func (a *app) listMembers() *cobra.Command {
	c := &cobra.Command{Use: "member", Short: "Manage the members of a mailing list",
		Long:    "Lists, adds and removes the members of a mailing list. The list's home office must be\nreachable.",
		Example: "  posthouse mailing-list member list news\n  posthouse mailing-list member add news eva petra@example.net"}
	c.AddCommand(a.searchListMembers(), a.importListMembers(), a.exportListMembers(),
		a.changeListMembers(api.AddListMembers, "Added", &cobra.Command{Use: "add LIST ADDRESS...",
			Short: "Add members to a mailing list",
			Long: "Adds users, groups and external addresses without asking them to confirm. Add only those\nwho have agreed to it. " +
				"Addresses that have unsubscribed are skipped.",
			Example: "  posthouse mailing-list member add news eva petra@example.net"}),
		a.asks(a.changeListMembers(api.RemoveListMembers, "Removed", &cobra.Command{Use: "remove LIST ADDRESS...",
			Short:   "Remove members from a mailing list",
			Long:    "Removes members from a mailing list. They are not notified, and can be added again.",
			Example: "  posthouse mailing-list member remove news petra@example.net"})),
		a.changeListMembers(api.ResumeListMembers, "Resumed delivery to", &cobra.Command{Use: "resume LIST ADDRESS...",
			Short:   "Resume delivery to suspended members",
			Long:    "Resumes delivery to members who were suspended because their mail kept bouncing.",
			Example: "  posthouse mailing-list member resume news petra@example.net"}),
		a.asks(a.changeListMembers(api.ResubscribeListMember, "Resubscribed", &cobra.Command{Use: "resubscribe LIST ADDRESS",
			Short:   "Add back one address that has unsubscribed",
			Long:    "Makes one address that has unsubscribed a member again. Use it only at that person's\nrequest. The audit log records it.",
			Example: "  posthouse mailing-list member resubscribe news petra@example.net"})),
		a.asks(a.changeListMembers(api.EraseListRecords, "Erased the records of", &cobra.Command{Use: "erase LIST ADDRESS...",
			Short:   "Erase the records of addresses that have unsubscribed",
			Long:    "Makes the list forget that these addresses have unsubscribed. An import or a restore can\nthen add them again.",
			Example: "  posthouse mailing-list member erase news petra@example.net"})))
	return c
}

func describeMemberChange(verb string, result apitypes.ListMemberResult) string {
	text := verb + " " + apitypes.Pluralize(result.Changed, "member", "members") + "."
	if result.Existing > 0 {
		text += fmt.Sprintf(" Already members: %d.", result.Existing)
	}
	for _, note := range memberfile.DescribeResult(result) {
		text += "\n" + note.String()
	}
	if len(result.Unsubscribed) > 0 {
		text += "\nTo add one at that person's request: posthouse mailing-list member resubscribe LIST ADDRESS"
	}
	return text
}

// changeListMembers makes c call op. The verb starts the sentence that reports the result.
func (a *app) changeListMembers(op api.Op[apitypes.ListAddresses, apitypes.ListMemberResult], verb string,
	c *cobra.Command) *cobra.Command {
	c.Args = usage(cobra.MinimumNArgs(2))
	c.RunE = a.onUser(func(c *cobra.Command, n *api.Client, args []string) error {
		result, err := op.Call(c.Context(), n, apitypes.ListAddresses{List: args[0], Addresses: args[1:]})
		if err != nil {
			return err
		}
		return a.report(result, "%s\n", describeMemberChange(verb, result))
	})
	return a.listing(c)
}

func (a *app) searchListMembers() *cobra.Command {
	var search apitypes.ListMemberSearch
	c := a.listing(&cobra.Command{Use: "list LIST", Short: "List the members of a mailing list",
		Long:    "Lists the members by address. A suspended member receives nothing, because mail to that\naddress kept bouncing.",
		Example: "  posthouse mailing-list member list news --search example.net\n  posthouse mailing-list member list news --suspended",
		Args:    usage(cobra.ExactArgs(1)), RunE: a.onUser(func(c *cobra.Command, n *api.Client, args []string) error {
			search.List = args[0]
			page, err := api.ListMembers.Call(c.Context(), n, search)
			if err != nil {
				return err
			}
			if page.Unsubscribed > 0 && !search.Unsubscribed && !a.json {
				defer fmt.Fprintf(a.Err, "Unsubscribed addresses: %d. To list them, add --unsubscribed.\n", page.Unsubscribed)
			}
			return a.print(page.Members, "ADDRESS NAME STATE SINCE LAST-ERROR", func(add func(...any)) {
				for _, m := range page.Members {
					add(m.Address, dash(m.Name), m.State, m.Since.Local().Format(time.DateOnly), dash(m.LastError))
				}
			})
		})})
	c.Flags().StringVar(&search.Text, "search", "", "list only members whose address or name contains this text")
	c.Flags().BoolVar(&search.SuspendedOnly, "suspended", false, "list only suspended members")
	c.Flags().BoolVar(&search.Unsubscribed, "unsubscribed", false, "list those who have unsubscribed instead, with the date")
	c.MarkFlagsMutuallyExclusive("suspended", "unsubscribed")
	return c
}

func (a *app) importListMembers() *cobra.Command {
	return a.listing(&cobra.Command{Use: "import LIST FILE", Short: "Add the addresses in a file to a mailing list",
		Long: `Adds the addresses in a CSV or text file, an Excel workbook or an OpenDocument spreadsheet
without asking them to confirm. If a column has the heading Email, only that column is read.
Addresses that have unsubscribed are skipped. If the file has a status column, only active
addresses are added, and unsubscribed ones are remembered and removed from the list.
Members who have confirmed their subscription in Posthouse stay.
Skipped lines and ignored columns are reported.
If the list refuses an address, none is added. Use - to read standard input.`,
		Example: "  posthouse mailing-list member import news customers.xlsx",
		Args:    usage(cobra.ExactArgs(2)), RunE: a.onUser(func(c *cobra.Command, n *api.Client, args []string) error {
			file, err := a.readMemberFile(args[1])
			if err != nil {
				return err
			}
			result, err := api.AddListMembers.Call(c.Context(), n,
				apitypes.ListAddresses{List: args[0], Addresses: file.Addresses, Unsubscribed: file.Unsubscribed})
			if err != nil {
				return err
			}
			for _, note := range file.Describe() {
				fmt.Fprintln(a.Err, note)
			}
			return a.report(struct {
				apitypes.ListMemberResult
				memberfile.Report
			}{result, file.Report}, "%s\n", describeMemberChange("Added", result))
		})})
}

func (a *app) readMemberFile(name string) (memberfile.File, error) {
	in := a.In
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return memberfile.File{}, &ExitError{exUsage, err}
		}
		defer f.Close()
		in = f
	}
	data, err := io.ReadAll(io.LimitReader(in, memberfile.MaxBytes+1))
	if err != nil {
		return memberfile.File{}, &ExitError{exUsage, err}
	}
	return memberfile.Read(data)
}

func (a *app) exportListMembers() *cobra.Command {
	var search apitypes.ListMemberSearch
	c := a.listing(&cobra.Command{Use: "export LIST", Short: "Print the members of a mailing list as CSV",
		Long:    "Prints all members as a CSV file that is safe to open in a spreadsheet program and that\nthe import command accepts.",
		Example: "  posthouse mailing-list member export news > members.csv",
		Args:    usage(cobra.ExactArgs(1)), RunE: a.onUser(func(c *cobra.Command, n *api.Client, args []string) error {
			search.List = args[0]
			page, err := api.ListMembers.Call(c.Context(), n, search)
			if err != nil {
				return err
			}
			if a.json {
				return a.print(page.Members, "", nil)
			}
			return memberfile.Write(a.Out, "en", page.Members)
		})})
	c.Flags().BoolVar(&search.Unsubscribed, "unsubscribed", false, "print those who have unsubscribed instead")
	return c
}
