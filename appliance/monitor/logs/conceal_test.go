package logs

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
)

func TestConcealKeepsOnlyWhatNamesNobody(t *testing.T) {
	var out strings.Builder
	conceal := func(_ []string, field slog.Attr) slog.Attr { return Conceal(field) }
	logger := slog.New(slog.NewJSONHandler(&out, &slog.HandlerOptions{ReplaceAttr: conceal}))

	logger.With("part", "login", "by", "anna").Warn("wrong password", "from", "203.0.113.7", "user", "anna@company.test", "times", 3,
		"err", errors.New("anna is unknown"), "to", []string{"anna"}, "helo", "fe80::1%anna", slog.Group("message", "subject", "anna"))

	want := `"level":"WARN","msg":"wrong password","part":"login","by":"…","from":"203.0.113.7","user":"…","times":3,` +
		`"err":"…","to":"…","helo":"…","message":{"subject":"…"}}`
	if !strings.Contains(out.String(), want) {
		t.Errorf("got %s, want %s", out.String(), want)
	}
}
