package phonetest

import (
	"fmt"
	"strings"
	"testing"

	"posthouse/appliance/webapp/activesync/wbxml"
)

func TestValidatorFindsEachKindOfFault(t *testing.T) {
	const (
		item  = "<ItemOperations:ItemOperations><Status>1</><Response><Fetch><Status>1</><Properties>%s</></></></>"
		event = "<Calendar:StartTime>20300101T100000Z</><Calendar:EndTime>20300101T110000Z</>"
	)
	for response, want := range map[string]string{
		"<Ping:Ping><Status>142</></>":               "[]",
		"<Ping:Ping/>":                               "lacks Ping:Status",
		"<Ping:Ping><Status>9</></>":                 "want 1..8",
		"<Ping:Ping><Status>1</><Status>1</></>":     "repeats",
		"<Ping:Ping><MaxFolders>1</><Status>6</></>": "Ping:Status after Ping:MaxFolders",

		fmt.Sprintf(item, event):                                                      "[]",
		fmt.Sprintf(item, event+"<Calendar:Subject>INVALID</>"):                       "not UTF-8",
		fmt.Sprintf(item, event+"<Calendar:Location>Hall</>"):                         "must not have Calendar:Location",
		fmt.Sprintf(item, event+"<Calendar:DtStamp>2030-01-01T10:00:00.000Z</>"):      "want compactTime",
		fmt.Sprintf(item, event+"<Calendar:Recurrence><Type>2</><DayOfMonth>1</></>"): "lacks CalendarType",
		fmt.Sprintf(item, "<Email:To/><Email:Cc/><Email:InternetCPID>65001</>"):       "lacks Email2:ConversationId",
	} {
		data, err := wbxml.Encode(Parse(t, response))
		if err != nil {
			t.Fatal(err)
		}
		root, err := wbxml.Decode(strings.ReplaceAll(string(data), "INVALID", "\xf8"))
		if err != nil {
			t.Fatal(err)
		}

		if got := fmt.Sprint(validator{version: "16.1"}.validate(root)); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", response, got, want)
		}
	}
}
