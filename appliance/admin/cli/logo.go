package cli

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// logo manages the company logo.
func (a *app) logo() *cobra.Command {
	c := &cobra.Command{Use: "logo", Short: "Manage the company logo",
		Long:    "The logo appears on the sign-in page and in the webmail at every office.",
		Example: "  posthouse logo set logo.png\n  posthouse logo remove"}
	show := a.listing(&cobra.Command{Use: "show", Short: "Show whether a logo is set", Args: usage(cobra.NoArgs),
		Long:    "Shows the size of the stored logo and names the offices that do not have it yet.",
		Example: "  posthouse logo show\n  posthouse logo show --json",
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			logo, err := api.Logo.Call(c.Context(), n)
			if err != nil || a.json {
				return a.printResult(logo, err)
			}
			switch {
			case !logo.IsSet:
				fmt.Fprintln(a.Out, "No logo is set.")
			case logo.Path == "":
				fmt.Fprintln(a.Out, "A logo is set, but this office has not received it. If that does not change, upload it again.")
			default:
				fmt.Fprintf(a.Out, "The logo has %d × %d pixels (%s).\n", logo.Width, logo.Height, apitypes.FormatSize(int64(logo.Bytes)))
			}
			if len(logo.MissingAt) > 0 {
				fmt.Fprintf(a.Out, "Not yet received at: %s.\n", strings.Join(logo.MissingAt, ", "))
			}
			return nil
		})})
	set := a.listing(&cobra.Command{Use: "set FILE", Short: "Set or replace the logo", Args: usage(cobra.ExactArgs(1)),
		Long: `Sets the logo from a PNG, JPEG, GIF or WebP file of at most 2 MB and 4,096 pixels per
side. The image is reduced and stored as PNG. A transparent logo gets a background on
which it is readable in both light and dark mode.`,
		Example: "  posthouse logo set logo.png",
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			content, err := readLogo(args[0])
			if err != nil {
				return err
			}
			logo, err := api.SetLogo.Call(c.Context(), n, apitypes.LogoUpload{Content: content})
			if err != nil || a.json {
				return a.printResult(logo, err)
			}
			fmt.Fprintf(a.Out, "The logo was set (%d × %d pixels).\n", logo.Width, logo.Height)
			return nil
		})})
	remove := a.asks(a.listing(&cobra.Command{Use: "remove", Short: "Remove the logo", Args: usage(cobra.NoArgs),
		Long: "Removes the logo at all offices. The pages then show only the company's domain.", Example: "  posthouse logo remove",
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			if err := api.RemoveLogo.Do(c.Context(), n, api.None{}); err != nil || a.json {
				return a.printResult(apitypes.Logo{}, err)
			}
			fmt.Fprintln(a.Out, "No logo is set.")
			return nil
		})}))
	c.AddCommand(show, set, remove)
	return c
}

// readLogo reads enough of a file for the operation to tell whether it is too large.
func readLogo(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, &ExitError{exNoInput, err}
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, apitypes.MaxLogoFileBytes+1))
	if err != nil {
		return nil, &ExitError{exNoInput, err}
	}
	return content, nil
}
