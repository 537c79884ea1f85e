package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// webhook manages the webhook that receives alerts.
func (a *app) webhook() *cobra.Command {
	c := &cobra.Command{Use: "webhook", Short: "Manage the webhook that receives alerts",
		Long: `The master candidates post each alert as JSON to a URL, such as that of a chat channel.
This works even if mail does not.`,
		Example: "  posthouse alert webhook set\n  posthouse alert webhook test"}
	show := a.listing(&cobra.Command{Use: "show", Short: "Show the webhook's host", Args: usage(cobra.NoArgs),
		Long: "Shows the host to which alerts are posted. The rest of the URL is secret.", Example: "  posthouse alert webhook show",
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			return a.printWebhook(api.Webhook.Call(c.Context(), n))
		})})
	var format string
	set := a.listing(&cobra.Command{Use: "set", Short: "Set or replace the webhook's URL", Args: usage(cobra.NoArgs),
		Long:    "Reads the URL from a prompt or standard input, because it is a secret.",
		Example: "  posthouse alert webhook set\n  posthouse alert webhook set < url.txt",
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			url, err := a.askSecretURL("Webhook URL: ")
			if err != nil {
				return err
			}
			return a.printWebhook(api.SetWebhook.Call(c.Context(), n, apitypes.WebhookChange{URL: url, Format: format}))
		})})
	set.Flags().StringVar(&format, "format", "",
		"format of the calls, if the URL does not show the service: "+strings.Join(apitypes.WebhookFormats(), ", "))
	test := &cobra.Command{Use: "test", Short: "Post a test alert to the webhook", Args: usage(cobra.NoArgs),
		Long: "Posts a test alert from this office, and fails unless the webhook accepts it.", Example: "  posthouse alert webhook test",
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			err := api.TestWebhook.Do(c.Context(), n, api.None{})
			if err == nil {
				fmt.Fprintln(a.Out, "The webhook accepted the test alert.")
				fmt.Fprintln(a.Out, "Check that it appears in the channel. If it does not, set the webhook again with --format.")
			}
			return err
		})}
	remove := a.asks(a.listing(&cobra.Command{Use: "remove", Short: "Remove the webhook", Args: usage(cobra.NoArgs),
		Long: "Stops posting alerts and deletes the URL. Alerts are still sent by email.", Example: "  posthouse alert webhook remove",
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			return a.printWebhook(apitypes.Webhook{}, api.RemoveWebhook.Do(c.Context(), n, api.None{}))
		})}))
	c.AddCommand(show, set, test, remove)
	return c
}

func (a *app) askSecretURL(prompt string) (string, error) {
	restore := hideTyping(a.In)
	url, err := a.ask(prompt)
	restore()
	fmt.Fprintln(a.Err)
	if errors.Is(err, io.EOF) { // the operation refuses an empty URL
		return url, nil
	}
	return url, err
}

func (a *app) printWebhook(w apitypes.Webhook, err error) error {
	switch {
	case err != nil || a.json:
		return a.printResult(w, err)
	case w.Host == "":
		fmt.Fprintln(a.Out, "No webhook is set.")
	default:
		fmt.Fprintf(a.Out, "Alerts are sent to the webhook at %s.\n", printable(w.Host))
		if w.Format != "" {
			fmt.Fprintf(a.Out, "Format: %s\n", printable(w.Format))
		}
	}
	return nil
}
