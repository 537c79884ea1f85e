package theft

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// reportTheft revokes an office and reports its theft. Its role is then unknown, so it counts as a master candidate.
func reportTheft(t *testing.T, hq, stolen *parttest.Office) *Service {
	t.Helper()
	s := newService(hq)
	hq.Apply(&domain.RevokeNode{Node: stolen.ID})
	if _, err := s.ReportStolen(t.Context(), stolen.ID.String()); err != nil {
		t.Fatal(err)
	}
	return s
}

// theftTexts returns the report on an office as text and as JSON, and the status.
func theftTexts(t *testing.T, s *Service, office string) map[string]string {
	t.Helper()
	report, err := s.TheftReport(t.Context(), office)
	if err != nil {
		t.Fatal(err)
	}
	encoded, err := json.Marshal(report)
	if err != nil {
		t.Fatal(err)
	}
	status := ""
	s.conditions(time.Time{}, func(c alerts.Condition) { status += c.Text + " " + c.NextStep + "\n" })
	return map[string]string{"text": strings.Join(report.Describe(), "\n"), "JSON": string(encoded), "status": status}
}

func TestTheftOfACandidateNamesEveryCredential(t *testing.T) {
	for _, c := range []struct {
		secret string
		values map[string]string
		want   string
	}{
		{"oldserver.password", map[string]string{"oldserver": `{"from":"imaps://old.test"}`}, "master password on imaps://old.test"},
		{"oldserver.credential", map[string]string{"oldserver": `{"from":"imaps://imap.gmail.com"}`}, "credential for imaps://imap.gmail.com"},
		{"directory.ad", nil, "bind password of the directory ad"},
		{"sso.secret", map[string]string{"sso.issuer": "https://id.test"}, "client secret for single sign-on at https://id.test"},
		{"reputation.lists", nil, "blocklist"},
		{"backup.credentials", map[string]string{"backup.bucket": `{"url":"s3://offsite/mail"}`}, "backups in s3://offsite/mail"},
		{"smarthost.password", map[string]string{"smarthost.user": "company"}, "smart host relay.test"},
		{"alerts.webhook", nil, "webhook at hooks.test"},
	} {
		t.Run(c.secret, func(t *testing.T) {
			hq := parttest.NewOffice(t)
			plzen := hq.AddOffice("plzen", true)
			hq.AddOffice("brno", false)
			save := func() {
				box, err := hq.State.SealSecret(c.secret, []byte("https://hooks.test/hunter2"))
				if err != nil {
					t.Fatal(err)
				}
				hq.Apply(&domain.SetSettings{Smarthost: new("relay.test"), Values: c.values, Secrets: map[string]*domain.Sealed{c.secret: box}})
			}
			save()
			s := reportTheft(t, hq, plzen)
			for where, text := range theftTexts(t, s, "plzen") {
				if !strings.Contains(text, c.want) || strings.Contains(text, "hunter2") {
					t.Errorf("the %s lacks %q or reveals the secret", where, c.want)
				}
			}
			if text := theftTexts(t, s, "brno")["text"]; strings.Contains(text, c.want) {
				t.Errorf("a branch-only office does not have the secret: %s", text)
			}
			save()
			if status := theftTexts(t, s, "plzen")["status"]; strings.Contains(status, c.want) {
				t.Errorf("after the secret was replaced: %s", status)
			}
		})
	}
}

func TestTheftNamesKeysAndLocalSecrets(t *testing.T) {
	hq := parttest.NewOffice(t)
	token := identity.NewID()
	hq.Apply(&domain.CreateToken{ID: token, Public: make([]byte, 32), Reusable: true, Plain: true})
	hq.Apply(&domain.AdmitNode{ID: 9, Name: "brno", Key: mesh.KeyHash{9}, Seal: mesh.SealKey{9}, Level: domain.Level, Token: token})
	s := newService(hq)
	for office, wanted := range map[string][]string{
		"brno": {"posthouse token remove " + token.String(), "uploaded", "subscribed calendars"},
		"hq":   {"company's CA", "old DKIM records", "push notifications", "uploaded"},
	} {
		text := theftTexts(t, s, office)["text"]
		for _, want := range wanted {
			if !strings.Contains(text, want) {
				t.Errorf("%s: no %q", office, want)
			}
		}
	}
}
