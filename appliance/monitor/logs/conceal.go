package logs

import (
	"log/slog"
	"net/netip"
	"slices"
)

// harmlessFields name no user or message.
var harmlessFields = []string{slog.TimeKey, slog.LevelKey, slog.MessageKey, "node", "part", "peer", "version"}

// Conceal prepares a field for the system journal of an encrypted office, which a thief can read. It replaces every text that
// could name a user or a message. Numbers and IP addresses stay, so that fail2ban works.
func Conceal(field slog.Attr) slog.Attr {
	kind := field.Value.Kind()
	isText := kind == slog.KindString || kind == slog.KindAny
	if !isText || slices.Contains(harmlessFields, field.Key) {
		return field
	}
	if addr, err := netip.ParseAddr(field.Value.String()); err == nil && addr.Zone() == "" {
		return field
	}
	return slog.String(field.Key, "…")
}
