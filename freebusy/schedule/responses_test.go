package schedule

import (
	"strings"
	"testing"
)

func TestChangeOfOneDateLeavesTheOthersAlone(t *testing.T) {
	const jan, ota = "jan@x PARTSTAT=ACCEPTED", "ota@x PARTSTAT=ACCEPTED"
	accepted := event(series, jan, ota)
	for name, x := range map[string]struct {
		who, override, busy string
		mailed              int // to Jan
	}{
		"another guest declines it": {"ota@x", date2(secondAt, jan, "ota@x PARTSTAT=DECLINED"), "11.10 18.10 25.10 01.10", 0},
		"it gets another guest":     {"eva@x", date2(secondAt, "jan@x", "ota@x", "zora@x"), "11.10 18.10 25.10 01.10", 0},
		"its status is canceled":    {"eva@x", date2(secondAt+"\nSTATUS:CANCELLED", jan, ota), "11.10 25.10 01.10", 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := newCompany(t)
			w.must(w.put("eva@x", "1", event(series, "jan@x", "ota@x")))
			w.must(w.put("jan@x", "1", accepted))
			w.must(w.put("ota@x", "1", accepted))
			clear(w.mailed)

			w.must(w.put(x.who, "1", accepted+x.override))
			w.checkBusy("jan@x", x.busy)
			if got := w.shows("jan@x", "1", "jan@x"); !strings.HasPrefix(got, "ACCEPTED") || strings.Contains(got, "NEEDS-ACTION") {
				t.Errorf("Jan's responses are %s", got)
			}
			if w.mailed["jan@x"] != x.mailed {
				t.Errorf("Jan gets %d messages, want %d", w.mailed["jan@x"], x.mailed)
			}
		})
	}
}

func TestGuestIsAskedAgainAlthoughTheAppKeepsTheOldResponse(t *testing.T) {
	moved := strings.ReplaceAll(secondAt, "0118", "0120")
	for _, response := range []string{"jan@x PARTSTAT=ACCEPTED", "jan@x PARTSTAT=DECLINED"} {
		w := newCompany(t)
		whole := event(series, "jan@x PARTSTAT=ACCEPTED")
		w.must(w.put("eva@x", "1", event(series, "jan@x")))
		w.must(w.put("jan@x", "1", whole+date2(secondAt, response)))

		w.must(w.put("eva@x", "1", whole+date2(moved, response)))
		w.wantResponses("ANAA")

		w.must(w.put("jan@x", "1", whole+date2(moved, "jan@x PARTSTAT=ACCEPTED")))
		w.wantResponses("AAAA")
	}
}
