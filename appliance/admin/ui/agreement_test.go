package ui

import (
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/webapp/browsertest"
)

func TestOnlyAVerifiedBackupIsGreen(t *testing.T) {
	now := time.Now()
	verified := apitypes.BucketHealth{TotalBytes: 10, VerifiedBytes: 4}
	for want, bucket := range map[string]*apitypes.BucketStatus{
		"old, not verified":  nil,
		"unknown":            {},
		"not verified":       {IsKnown: true},
		"not up to date":     {IsKnown: true, Health: verified, Pending: []string{"hq"}},
		"cannot be restored": {IsKnown: true, Health: apitypes.BucketHealth{VerifiedBytes: 1, ArchivedBytes: 9}},
		"40% verified":       {IsKnown: true, Health: verified},
	} {
		p := apitypes.Protection{HasBackups: true, Bucket: bucket, Offices: []apitypes.OfficeProtection{{BackupAt: now, VerifiedAt: now}}}
		text, isOK := describeBackups(speaker{Language: i18n.ByCode("en")}, p, now)
		if !strings.Contains(text, want) || isOK != (want == "40% verified") {
			t.Errorf("%q (green: %v), want %q", text, isOK, want)
		}
	}
}

func TestOfficePageCountsAsTheBannerDoes(t *testing.T) {
	reported := []apitypes.QueueSummary{{From: "hq", To: "plzen", Messages: 3}, {From: "brno", To: "plzen", Messages: 1}}
	got := withCurrentCounts(reported, apitypes.Member{Name: "plzen", State: "unreachable", QueuedAt: map[string]int{"hq": 2, "praha": 5}})
	if len(got) != 2 || got[0].Messages != 2 || got[1].Messages != 5 {
		t.Errorf("rows: %+v", got)
	}
}

func TestPartLongNamesAndLabelsStayWhole(t *testing.T) {
	s, _, _ := newMeshServer(t, 3)
	nodeOf(s).displayNames["hq"] = "Headquarters"
	b, node := signedInBrowser(t, s)
	b.Desktop()
	b.Click(".tongues [lang=de]")
	b.WaitText("#offices", "Standort")
	expectOneLine := func(selector string) {
		t.Helper()
		b.WaitText(selector, "Headquarters")
		lines := browsertest.Eval[int](b, `(() => {
			const name = document.createRange();
			name.selectNodeContents(document.querySelector('`+selector+`'));
			return name.getClientRects().length;
		})()`)
		if lines != 1 {
			t.Errorf("%s has %d lines", selector, lines)
		}
	}
	expectOneLine(`#offices tbody th a[href$="=hq"]`)
	b.Phone()
	b.Open(node.URL + "/history")
	expectOneLine(`.timelines a[href$="=hq"]`)
	b.Open(node.URL + "/backups")
	b.Wait(`document.querySelector('#backup td:last-child').getBoundingClientRect().right <= innerWidth`)
}
