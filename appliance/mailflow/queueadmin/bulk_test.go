package queueadmin

import (
	"testing"

	"posthouse/appliance/core/apitypes"
)

func TestQuarantineSearch(t *testing.T) {
	m := apitypes.QuarantinedMessage{Office: "hq", From: "bounce@mailer.example", Author: "zora@example.net",
		Recipients: []string{"anna@company.test"}, Subject: "Příloha k faktuře", Reason: "archive: encrypted"}
	for search, want := range map[apitypes.QuarantineSearch]bool{
		{}: true, {Text: "FAKTURE encrypted anna"}: true, {Text: "faktuře lottery"}: false, {From: "Zora@"}: true, {From: "mailer"}: true,
		{From: "anna"}: false, {To: "anna", Office: "hq"}: true, {To: "zora"}: false, {Office: "plzen"}: false,
		{To: "anna@company.test", From: "zora@example.net", Text: "Anna@company.test"}: true, {To: "@company.test"}: true,
		{To: "na@company.test"}: false, {From: "ora@example.net"}: false, {Text: "na@company.test"}: false,
	} {
		if got := matches(search, m); got != want {
			t.Errorf("%+v: got %v", search, got)
		}
	}
}
