package cli

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// showOffice prints an office's fields of the list, followed by its health.
func (a *app) showOffice(c *cobra.Command, n *api.Client, args []string) error {
	m, row, err := nodes.find(c.Context(), n, args[0])
	if err != nil {
		return err
	}
	health, err := api.OfficeHealth.Call(c.Context(), n, m.Name)
	if err != nil {
		return err
	}
	machine, err := api.Machine.Call(c.Context(), n, m.Name)
	if err != nil {
		return err
	}
	return a.print(struct {
		apitypes.Member
		Health  apitypes.OfficeHealth `json:"health,omitzero"`
		Machine apitypes.Machine      `json:"machine,omitzero"`
	}{m, health, machine}, "FIELD VALUE", func(add func(...any)) {
		for i, title := range strings.Fields(nodes.head) {
			add(strings.ToLower(title), row[i])
		}
		if m.IsUnverified {
			add("code-to-compare", codeAtOffice)
		}
		add("copy-limit", describeCopyLimit(m.CopyLimit))
		if m.IsMetered {
			add("line", "metered; an outage takes up to two minutes to be noticed")
		}
		addHealthRows(health, add)
		addMachineRows(machine, add)
	})
}

func addHealthRows(h apitypes.OfficeHealth, add func(...any)) {
	now := time.Now()
	add("health", dash(h.Diagnosis))
	add("check", dash(h.NextStep))
	add("address", dash(h.Address))
	for _, l := range h.Links {
		text := l.To + ": " + l.Route
		if l.Via != "" {
			text += " via " + l.Via
		}
		if l.RTTMillis > 0 {
			text += fmt.Sprintf(", %.1fms", l.RTTMillis)
		}
		add("link", text)
	}
	for _, q := range h.Queues {
		add("queued", fmt.Sprintf("%d at %s for %s since %s: %s", q.Messages, q.From, cmp.Or(q.To, "the Internet"),
			apitypes.FormatTime(q.Since, now), q.Reason))
	}
	if h.AsOf.IsZero() {
		add("reported", "-")
		return
	}
	add("reported", apitypes.FormatTime(h.AsOf, now))
	add("started", apitypes.FormatTime(h.Started, now))
	add("disk", apitypes.FormatSize(h.FreeDiskBytes)+" of "+apitypes.FormatSize(h.TotalDiskBytes)+" free")
	if !h.CertificateExpires.IsZero() {
		add("tls", "valid until "+h.CertificateExpires.Format(time.DateOnly)+", issued by "+h.CertificateIssuer)
	}
	for _, t := range h.Traffic {
		add("traffic", fmt.Sprintf("%s: %s sent, %s received", t.Kind, apitypes.FormatSize(t.SentBytes), apitypes.FormatSize(t.ReceivedBytes)))
	}
	for _, s := range h.Services {
		state := fmt.Sprintf("%s %d, closed", s.Protocol, s.Port)
		if s.Port == 0 {
			state = "off"
		} else if s.IsListening && h.IsOld {
			state = fmt.Sprintf("%s %d, open at the last report", s.Protocol, s.Port)
		} else if s.IsListening {
			state = fmt.Sprintf("%s %d, open", s.Protocol, s.Port)
		}
		add("service", s.Name+": "+state)
	}
}
