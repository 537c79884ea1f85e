package processes

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// BenchmarkCompanyRules compares the accept rate of an office with 100 rules to that of one without. No rule matches, so
// all are evaluated. The offices take turns, and the result is the ratio of the medians.
func BenchmarkCompanyRules(b *testing.B) {
	b.Run("all-kinds", func(b *testing.B) { benchmarkCompanyRules(b, "body") })
	b.Run("no-body", func(b *testing.B) { benchmarkCompanyRules(b, "subject") })
}

// benchmarkCompanyRules gives every eighth rule a condition of the kind wordsIn.
func benchmarkCompanyRules(b *testing.B, wordsIn string) {
	without, with := Up(b, "hq"), Up(b, "hq")
	with.typed("hq", "", "group", "add", "trainees", with.User("hq", 1).Address)
	for i := range 100 {
		conditions := []apitypes.RuleCondition{
			{Kind: "from", Text: fmt.Sprint("Director ", i)}, {Kind: "to", Text: fmt.Sprintf("@partner%d.example", i)},
			{Kind: "from-group", Text: "trainees"}, {Kind: "subject", Text: fmt.Sprint("lottery ", i)},
			{Kind: wordsIn, Text: fmt.Sprint("secret project ", i)}, {Kind: "header", Text: fmt.Sprint("X-Mailer: bulk ", i)},
			{Kind: "attachment", Text: "docm, xlsm"}, {Kind: "larger", SizeBytes: 20e6}}
		rule := apitypes.CompanyRule{Name: fmt.Sprint(i), Action: apitypes.RuleReject, Conditions: conditions[i%len(conditions):][:1]}
		if err := api.AddCompanyRule.Do(b.Context(), with.API("hq"), rule); err != nil {
			b.Fatal(err)
		}
	}
	rates := map[*Mesh][]float64{}
	for b.Loop() {
		for _, m := range slices.Repeat([]*Mesh{without, with, with, without}, 8) {
			rates[m] = append(rates[m], m.measureAcceptRate())
		}
	}
	median := func(m *Mesh) float64 {
		slices.Sort(rates[m])
		return rates[m][len(rates[m])/2]
	}
	b.ReportMetric(median(without), "msg/s-without")
	b.ReportMetric(median(with)/median(without), "with/without")
}

const acceptSessions, acceptMessagesEach = 8, 100

// measureAcceptRate returns the messages per second that eight sessions deliver. Each has 4 KB of text.
func (m *Mesh) measureAcceptRate() float64 {
	to := m.User("hq", 0).Address
	text := Text("benchmark", "joe@example.net", to) + strings.Repeat("Please send us the prices of these items by Friday.\r\n", 75)
	var senders []*Sender
	for range acceptSessions {
		s, err := m.FromOutside("joe@example.net", "hq")
		if err != nil {
			m.tb.Fatal(err)
		}
		defer s.Close()
		senders = append(senders, s)
	}
	began := time.Now()
	var wg sync.WaitGroup
	for _, s := range senders {
		wg.Go(func() {
			for range acceptMessagesEach {
				if err := s.SendText("", text, to); err != nil {
					m.tb.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	rate := acceptSessions * acceptMessagesEach / time.Since(began).Seconds()
	time.Sleep(500 * time.Millisecond) // deliveries and indexing must not slow the other office
	return rate
}
