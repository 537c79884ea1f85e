package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// mailingList returns the command "mailing-list".
func (a *app) mailingList() *cobra.Command {
	c := &cobra.Command{Use: "mailing-list", Short: "Manage mailing lists, their members and held posts",
		Long: `A mailing list sends each post on to its members, who can be colleagues or outsiders and can
unsubscribe themselves. Its members, held posts and archive are stored at its home office.
To change that office, use posthouse move; to change the address, posthouse user rename.
You can omit the main domain from an address.`,
		Example: "  posthouse mailing-list add news@company.com --moderator anna\n  posthouse mailing-list member import news customers.xlsx"}
	c.AddCommand(a.addMailingList(), a.listMailingLists(), a.showMailingList(), a.setMailingList(), a.removeMailingList(),
		a.listMembers(), a.heldPosts(), a.approvePost(), a.rejectPost())
	return c
}

// mailingListFlags adds the settings of a list to c. The returned function reads those that were given.
func mailingListFlags(c *cobra.Command) func(address string) apitypes.MailingListChange {
	flags := c.Flags()
	name := flags.String("name", "", "display name, such as \"Product news\"")
	policy := flags.String("policy", "", "who can post without approval: anyone, members or moderated (only moderators)")
	subscription := flags.String("subscription", "", "who can subscribe: anyone, colleagues or closed (no one)")
	prefix := flags.String("subject-prefix", "", "text to put before each subject, such as [news]; \"\" for none")
	var footer onOff
	flags.Var(&footer, "unsubscribe-footer", "personal unsubscribe link at the end of posts to external members: on or off")
	moderators := flags.StringSlice("moderator", nil, "complete list of users and groups who approve held posts; \"\" for none")
	return func(address string) apitypes.MailingListChange {
		home, _ := flags.GetString("office") // only the command "add" has it
		return apitypes.MailingListChange{Address: address, Name: ifSet(c, "name", *name), Home: ifSet(c, "office", home),
			Policy: ifSet(c, "policy", *policy), Subscription: ifSet(c, "subscription", *subscription),
			SubjectPrefix: ifSet(c, "subject-prefix", *prefix), HasUnsubscribeFooter: ifSet(c, "unsubscribe-footer", bool(footer)),
			Moderators: ifSet(c, "moderator", append([]string{}, *moderators...))} // null would mean no change
	}
}

func (a *app) addMailingList() *cobra.Command {
	c := a.listing(&cobra.Command{Use: "add ADDRESS", Short: "Add a mailing list",
		Long: `Adds a mailing list without members. By default, only administrators add members. A list
with moderators holds all other posts for approval; one without accepts posts from its
members. All offices must run a version that supports mailing lists.`,
		Example: "  posthouse mailing-list add news@company.com --moderator anna\n" +
			"  posthouse mailing-list add sports --policy members --subscription colleagues --office plzen",
		Args: usage(cobra.ExactArgs(1))})
	change := mailingListFlags(c)
	c.Flags().String("office", "", "home office, which stores the members and sends the posts (default: this office)")
	c.RunE = a.onUser(func(c *cobra.Command, n *api.Client, args []string) error {
		l, err := api.CreateMailingList.Call(c.Context(), n, change(args[0]))
		if err != nil {
			return err
		}
		return a.report(l, "Added the mailing list %s, hosted at %s.\n%sTo add members: posthouse mailing-list member add %[1]s ADDRESS\n",
			l.Address, l.Home, describePolicies(l))
	})
	return c
}

func describePolicies(l apitypes.MailingList) string {
	text := fmt.Sprintf("Policy: %s. Subscription: %s. Moderators: %s\n", l.Policy, l.Subscription, list(l.Moderators))
	if l.SubscribeURL != "" {
		text += "Subscription page: " + l.SubscribeURL + "\n"
	}
	return text
}

func (a *app) setMailingList() *cobra.Command {
	c := a.listing(&cobra.Command{Use: "set ADDRESS", Short: "Change a mailing list's settings",
		Long:    "Changes the settings that you specify and keeps the others. Posts that are already held\nstay held.",
		Example: "  posthouse mailing-list set news --subscription anyone\n  posthouse mailing-list set news --moderator anna,petr",
		Args:    usage(cobra.ExactArgs(1))})
	change := mailingListFlags(c)
	c.RunE = a.onUser(func(c *cobra.Command, n *api.Client, args []string) error {
		l, err := api.ChangeMailingList.Call(c.Context(), n, change(args[0]))
		if err != nil {
			return err
		}
		return a.report(l, "Updated %s.\n%s", l.Address, describePolicies(l))
	})
	return c
}

// countCells returns the numbers of members, suspended members and held posts.
func countCells(l apitypes.MailingList) []any {
	if l.Counts == nil {
		return []any{"?", "?", "?"}
	}
	return []any{l.Counts.Members, l.Counts.Suspended, l.Counts.Held}
}

func (a *app) warnOfMissingCounts(l apitypes.MailingList) {
	if l.Counts == nil {
		fmt.Fprintf(a.Err, "%s is hosted at %s, which cannot be reached from here, so its members and held posts are unknown.\n",
			l.Address, l.Home)
	}
}

func (a *app) listMailingLists() *cobra.Command {
	return a.listing(&cobra.Command{Use: "list", Short: "List mailing lists",
		Long: "Lists all mailing lists with their settings and the numbers of members and held posts.\n" +
			"A question mark means that the home office did not respond.",
		Example: "  posthouse mailing-list list",
		Args:    usage(cobra.NoArgs), RunE: onRead(a, api.MailingLists, func(all []apitypes.MailingList) error {
			for _, l := range all {
				a.warnOfMissingCounts(l)
			}
			return a.print(all, "ADDRESS NAME HOME POLICY SUBSCRIPTION MEMBERS SUSPENDED HELD", func(add func(...any)) {
				for _, l := range all {
					add(append([]any{l.Address, dash(l.Name), l.Home, l.Policy, l.Subscription}, countCells(l)...)...)
				}
			})
		})})
}

func (a *app) showMailingList() *cobra.Command {
	return a.listing(&cobra.Command{Use: "show ADDRESS", Short: "Show mailing list details",
		Long:    "Shows a mailing list's settings, moderators, and numbers of members and held posts.",
		Example: "  posthouse mailing-list show news",
		Args:    usage(cobra.ExactArgs(1)), RunE: a.onUser(func(c *cobra.Command, n *api.Client, args []string) error {
			l, err := api.ShowMailingList.Call(c.Context(), n, args[0])
			if err != nil {
				return err
			}
			a.warnOfMissingCounts(l)
			values := append([]any{l.Address, dash(l.Name), l.Home, l.Policy, l.Subscription, dash(l.SubjectPrefix), list(l.Moderators),
				dash(l.SubscribeURL)}, countCells(l)...)
			return a.print(l, "FIELD VALUE", func(add func(...any)) {
				for i, field := range strings.Fields("address name home policy subscription prefix moderators page members suspended held") {
					add(field, values[i])
				}
				if l.HasUnsubscribeFooter {
					add("unsubscribe-footer", "on")
				}
			})
		})})
}

func (a *app) removeMailingList() *cobra.Command {
	return a.asks(a.listing(&cobra.Command{Use: "remove ADDRESS",
		Short:   "Delete a mailing list (can be undone for 30 days)",
		Long:    "Deletes a mailing list with its members, held posts and archive. Within 30 days,\nposthouse user restore undoes this.",
		Example: "  posthouse mailing-list remove news",
		Args:    usage(cobra.ExactArgs(1)), RunE: a.onUser(func(c *cobra.Command, n *api.Client, args []string) error {
			l, err := api.DeleteMailingList.Call(c.Context(), n, args[0])
			if err != nil {
				return err
			}
			return a.report(l, "Deleted %s.\nTo undo this within 30 days: posthouse user restore %[1]s\n", l.Address)
		})}))
}

func (a *app) heldPosts() *cobra.Command {
	return a.listing(&cobra.Command{Use: "held LIST [ID]", Short: "List the posts that wait for a moderator, or show one",
		Long:    "Lists the posts that wait for a moderator, oldest first. With an ID, prints that post as\nplain text.",
		Example: "  posthouse mailing-list held news",
		Args:    usage(cobra.RangeArgs(1, 2)), RunE: a.onUser(func(c *cobra.Command, n *api.Client, args []string) error {
			if len(args) == 2 {
				p, err := api.ShowHeldPost.Call(c.Context(), n, apitypes.HeldPostRef{List: args[0], ID: args[1]})
				if err != nil {
					return err
				}
				return a.report(p, "%s", formatHeldPost(p))
			}
			posts, err := api.HeldPosts.Call(c.Context(), n, args[0])
			if err != nil {
				return err
			}
			return a.print(posts, "ID RECEIVED FROM SUBJECT REASON", func(add func(...any)) {
				for _, p := range posts {
					add(p.ID, p.Received.Local().Format("2006-01-02 15:04"), dash(p.From), dash(p.Subject), p.Reason)
				}
			})
		})})
}

func formatHeldPost(p apitypes.HeldPostPreview) string {
	lines := []string{"From: " + dash(p.From), "Subject: " + p.Subject, "Reason: " + p.Reason}
	if !p.IsAuthorVerified {
		lines[0] += " (not verified)"
	}
	if p.MayBeSent {
		lines = append(lines, "Warning: the members may already have this post.")
	}
	if len(p.Attachments) > 0 {
		lines = append(lines, "Attachments: "+strings.Join(p.Attachments, ", "))
	}
	lines = append(append(lines, ""), strings.Split(strings.TrimRight(p.Text, "\n"), "\n")...)
	if p.IsTruncated {
		lines = append(lines, "[The post is longer than shown.]")
	}
	for i, line := range lines {
		lines[i] = printable(strings.ReplaceAll(line, "\t", "    "))
	}
	return strings.Join(lines, "\n") + "\n"
}

func (a *app) approvePost() *cobra.Command {
	return a.asks(a.listing(&cobra.Command{Use: "approve LIST ID", Short: "Send a held post to the list's members",
		Long:    "Sends a held post to the list's members. To find its ID, run posthouse mailing-list held.",
		Example: "  posthouse mailing-list approve news 5f2a9c0e41b7d3685f2a9c0e41b7d368",
		Args:    usage(cobra.ExactArgs(2)), RunE: a.onUser(func(c *cobra.Command, n *api.Client, args []string) error {
			p, err := api.ApprovePost.Call(c.Context(), n, apitypes.HeldPostRef{List: args[0], ID: args[1]})
			if err != nil {
				return err
			}
			return a.report(p, "Approved the post from %s. It is being sent to the members.\n", printable(dash(p.From)))
		})}))
}

func (a *app) rejectPost() *cobra.Command {
	c := a.asks(a.listing(&cobra.Command{Use: "reject LIST ID", Short: "Reject a held post",
		Long: "Moves a held post to the list's folder Not sent. With --reason, the author receives that\n" +
			"reason, provided that the address is verified.",
		Example: "  posthouse mailing-list reject news 5f2a9c0e41b7d3685f2a9c0e41b7d368 --reason Duplicate",
		Args:    usage(cobra.ExactArgs(2))}))
	reason := c.Flags().String("reason", "", "explanation to send to the author (default: the author is not notified)")
	c.RunE = a.onUser(func(c *cobra.Command, n *api.Client, args []string) error {
		p, err := api.RejectPost.Call(c.Context(), n,
			apitypes.PostRejection{HeldPostRef: apitypes.HeldPostRef{List: args[0], ID: args[1]}, Reason: *reason})
		if err != nil {
			return err
		}
		if *reason != "" && !p.CanNotify {
			fmt.Fprintln(a.Err, "The reason was not sent, because the author's address is not verified or the post looks like spam.")
		}
		return a.report(p, "Rejected the post from %s.\n", printable(dash(p.From)))
	})
	return c
}
