package cli

import (
	"context"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// membership describes the members of a group or a shared mailbox. Its commands match those of mailing lists.
type membership[T any] struct {
	resourceKind[T]
	kind, example string // such as "group" and "sales"
	// addHelp and removeHelp are the long descriptions of the two commands.
	addHelp, removeHelp string
	members             func(T) []member
	change              func(ctx context.Context, n *api.Client, address string, add, remove []string) (T, error)
	describe            func(T)
}

// member is a line of "member list".
type member struct {
	Address string `json:"address"`
	Role    string `json:"role"`
}

func withRole(role string, addresses []string) []member {
	members := make([]member, len(addresses))
	for i, address := range addresses {
		members[i] = member{address, role}
	}
	return members
}

func (m membership[T]) command(a *app) *cobra.Command {
	example := func(verb string) string { return "  posthouse " + m.noun + " member " + verb + " " + m.example }
	c := &cobra.Command{Use: "member", Short: "Manage the members of a " + m.kind,
		Long:    "Lists, adds and removes the members of a " + m.kind + ".",
		Example: example("list") + "\n" + example("add") + " eva petr"}
	c.AddCommand(a.listing(&cobra.Command{Use: "list ADDRESS", Short: "List the members of a " + m.kind, Args: usage(cobra.ExactArgs(1)),
		Long: "Lists the members of a " + m.kind + ", one per line.", Example: example("list"),
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			x, _, err := m.find(c.Context(), n, args[0])
			if err != nil {
				return err
			}
			members := m.members(x)
			return a.print(members, "ADDRESS ROLE", func(add func(...any)) {
				for _, member := range members {
					add(member.Address, member.Role)
				}
			})
		})}))
	for _, verb := range []struct{ name, short, long string }{
		{"add", "Add members to a ", m.addHelp}, {"remove", "Remove members from a ", m.removeHelp},
	} {
		c.AddCommand(a.listing(&cobra.Command{Use: verb.name + " ADDRESS MEMBER...", Short: verb.short + m.kind, Long: verb.long,
			Example: example(verb.name) + " eva petr", Args: usage(cobra.MinimumNArgs(2)),
			RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
				add, remove := args[1:], []string(nil)
				if verb.name == "remove" {
					add, remove = remove, add
				}
				x, err := m.change(c.Context(), n, args[0], add, remove)
				if err != nil || a.json {
					return a.printResult(x, err)
				}
				m.describe(x)
				return nil
			})}))
	}
	return c
}

func (a *app) groupMembers() *cobra.Command {
	return membership[apitypes.Group]{resourceKind: groups, kind: "group", example: "sales", describe: a.showGroup,
		addHelp:    "Adds members to a group and prints the resulting member list.",
		removeHelp: "Removes members from a group and prints the remaining members. Mail to an empty group is\nrejected.",
		members:    func(g apitypes.Group) []member { return withRole("member", g.Members) },
		change: func(ctx context.Context, n *api.Client, address string, add, remove []string) (apitypes.Group, error) {
			return api.ChangeMembers.Call(ctx, n, apitypes.MembersChange{Group: address, Add: add, Remove: remove})
		}}.command(a)
}

func (a *app) sharedMembers() *cobra.Command {
	return membership[apitypes.SharedMailbox]{resourceKind: sharedMailboxes, kind: "shared mailbox", example: "info", describe: a.showShared,
		addHelp: "Adds users or groups that can manage the mail and send from the shared address. For\n" +
			"read-only access, use posthouse shared set --reader.",
		removeHelp: "Removes members or readers. They lose access immediately, even in mail clients that are\nalready connected.",
		members: func(x apitypes.SharedMailbox) []member {
			return append(withRole("member", x.Members), withRole("reader", x.Readers)...)
		},
		change: func(ctx context.Context, n *api.Client, address string, add, remove []string) (apitypes.SharedMailbox, error) {
			return api.ChangeSharedMailbox.Call(ctx, n, apitypes.SharedMailboxChange{Address: address, Add: add, Remove: remove})
		}}.command(a)
}
