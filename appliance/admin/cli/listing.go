package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// resourceKind describes one noun of the command line, such as users.
type resourceKind[T any] struct {
	noun, nouns string
	read        func(context.Context, *api.Client) ([]T, error)
	head        string // titles of the columns, the name's first
	row         func(T) []any
}

// list is the command that prints all of them, one a line.
func (t resourceKind[T]) list(a *app) *cobra.Command {
	return a.listing(&cobra.Command{Use: "list", Short: "List " + t.nouns, Args: usage(cobra.NoArgs),
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			all, err := t.read(c.Context(), n)
			if err != nil {
				return err
			}
			return t.print(a, all)
		})})
}

func (t resourceKind[T]) print(a *app, all []T) error {
	return a.print(all, t.head, func(add func(...any)) {
		for _, x := range all {
			row := t.row(x)
			for i, cell := range row {
				row[i] = brief(cell)
			}
			add(row...)
		}
	})
}

// list is a table cell with several items, such as the members of a group.
type list []string

// String returns the items separated by commas, or a dash if there are none.
func (l list) String() string { return dash(strings.Join(l, ",")) }

// brief shortens a long list.
func brief(cell any) any {
	if l, _ := cell.(list); len(l) > 5 {
		return fmt.Sprintf("%s and %d more", l[:3], len(l)-3)
	}
	return cell
}

// show is the command that prints one of them, a line for each column of the list.
func (t resourceKind[T]) show(a *app) *cobra.Command {
	return a.listing(&cobra.Command{Use: "show " + strings.Fields(t.head)[0], Short: "Show " + t.noun + " details",
		Args: usage(cobra.ExactArgs(1)),
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			x, row, err := t.find(c.Context(), n, args[0])
			if err != nil {
				return err
			}
			return a.print(x, "FIELD VALUE", func(add func(...any)) {
				for i, title := range strings.Fields(t.head) {
					add(strings.ToLower(title), row[i])
				}
			})
		})})
}

// remove returns the command that permanently deletes one of them after confirmation.
func (t resourceKind[T]) remove(a *app, f byName) *cobra.Command {
	return a.asksAlways(a.one("remove "+strings.Fields(t.head)[0], "Permanently delete the specified "+t.noun, "Deleted %s.\n", f))
}

// find returns the one of that name, which for an address may lack the domain.
func (t resourceKind[T]) find(ctx context.Context, n *api.Client, name string) (x T, row []any, err error) {
	all, err := t.read(ctx, n)
	if err != nil {
		return x, nil, err
	}
	for _, x := range all {
		row := t.row(x)
		is := strings.ToLower(fmt.Sprint(row[0]))
		if local, _, _ := strings.Cut(is, "@"); strings.EqualFold(is, name) || strings.EqualFold(local, name) {
			return x, row, nil
		}
	}
	noun := strings.NewReplacer("shared", "shared mailbox", "collect", "collected mailbox", "mail-rule", "mail rule").Replace(t.noun)
	return x, nil, apitypes.Errorf(apitypes.NotFound, t.noun+".unknown", "There is no %s %s. For a list, run posthouse %s list.", noun,
		name, t.noun)
}
