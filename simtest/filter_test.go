package simtest

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// withEncryptedArchive returns a message whose body is the start of a RAR file with encrypted headers.
func withEncryptedArchive(from, to, subject string) string {
	return "Content-Type: application/octet-stream\r\nContent-Transfer-Encoding: base64\r\nFrom: <" + from + ">\r\nTo: <" + to +
		">\r\nSubject: " + subject + "\r\n\r\nUmFyIRoHAQAAAAAAAgQA\r\n"
}

func TestConcurrentSenderChangesAreAllKept(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		var wg sync.WaitGroup
		for i := range 8 {
			wg.Go(func() {
				change := apitypes.SenderChange{Block: []string{fmt.Sprintf("spam%d.example", i)}}
				if err := api.ChangeSenders.Do(Ctx(), w.Offices[i%2].API(), change); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		w.Until("all offices have the changes", time.Minute, w.Equal)
		if lists, err := api.Senders.Call(Ctx(), w.Office("plzen").API()); err != nil || len(lists.Blocked) != 8 {
			t.Errorf("blocked: %q, %v", lists.Blocked, err)
		}
	})
}

func TestQuarantineBulkActionsAcrossOffices(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		admin := w.Office("hq").API()
		must(api.ChangeFilter.Do(Ctx(), admin, apitypes.FilterChange{Settings: map[string]string{"encrypted-archives": "quarantine"}}))
		w.Until("all offices have the setting", time.Minute, w.Equal)
		const sender, recipient = "zora@example.net", "plzen@" + Domain
		for _, office := range w.Names() {
			client, err := w.smtp(office, 25, "", "")
			must(err)
			for _, subject := range []string{"invoice", "lottery"} {
				if codes, err := client.send(sender, []string{recipient}, withEncryptedArchive(sender, recipient, subject)); err != nil ||
					codes[0] != 250 {
					t.Fatal(codes, err)
				}
			}
			client.close()
		}
		find := func(text string) (s apitypes.QuarantineSelection) {
			w.Until("two messages match "+text, time.Minute, func() bool {
				found, err := api.SearchQuarantine.Call(Ctx(), admin, apitypes.QuarantineSearch{Text: text})
				must(err)
				s.Messages = nil
				for _, m := range found.Entries {
					s.Messages = append(s.Messages, apitypes.QuarantineRef{Office: m.Office, ID: m.ID})
				}
				return len(s.Messages) == 2
			})
			return s
		}
		invoices, lotteries := find("invoice"), find("lottery")

		question, err := api.ReleaseSelection.FetchConfirmation(Ctx(), admin, invoices)
		if must(err); !strings.Contains(question.Text, "may contain a virus: 2") || len(question.Lines) != 2 {
			t.Errorf("confirmation: %+v", question)
		}
		stranger := apitypes.WithActor(context.Background(), apitypes.Actor{Name: "other", Role: apitypes.OfficeAdmin})
		result, err := api.DeleteSelection.Call(stranger, admin, invoices)
		if must(err); len(result.Done) != 0 || len(result.Failed) != 2 {
			t.Errorf("an administrator who does not manage the recipient: %+v", result)
		}

		invoices.Messages = append(invoices.Messages, apitypes.QuarantineRef{Office: "plzen", ID: "999999"})
		result, err = api.ReleaseSelection.Call(Ctx(), admin, invoices)
		if must(err); len(result.Done) != 2 || len(result.Failed) != 1 || result.Failed[0].Reason != "The message is not in quarantine." {
			t.Errorf("release: %+v", result)
		}
		w.Until("both invoices arrive", time.Minute, func() bool { return strings.Count(w.subjectsIn("plzen", "INBOX"), "invoice") == 2 })

		w.Stop("plzen")
		result, err = api.DeleteSelection.Call(Ctx(), admin, lotteries)
		if must(err); len(result.Done) != 1 || len(result.Failed) != 1 || result.Failed[0].Office != "plzen" {
			t.Errorf("delete while an office is down: %+v", result)
		}
		if left, err := api.Quarantine.Call(Ctx(), admin); err != nil || len(left) != 0 {
			t.Errorf("still in quarantine: %+v, %v", left, err)
		}
	})
}
