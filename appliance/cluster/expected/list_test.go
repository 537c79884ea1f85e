package expected

import (
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/table"
)

func TestHeadingsDecideWhatAColumnMeans(t *testing.T) {
	want := apitypes.Announcement{Name: "office", From: "203.0.113.7", DisplayName: "Morava"}
	for _, list := range []string{
		"office,203.0.113.7,,Morava",
		"Office,Address\noffice,203.0.113.7,,Morava",
		"Office,WAN IP,,Display name\noffice,203.0.113.7,,Morava",
		"name,address,host,title\noffice,203.0.113.7,,Morava",
		"name,address,host,title,manager\noffice,203.0.113.7,,Morava",
		"Office,Address,Host,Name\noffice,203.0.113.7,,Morava",
		"name,FQDN,host,display name\noffice,203.0.113.7,,Morava",
		"name,WAN IP,note,title\noffice,203.0.113.7,new,Morava",
		"name,WAN IP,host.name,title\noffice,203.0.113.7,,Morava",
		"name\noffice,203.0.113.7,,Morava",
		"name,from,display name\noffice,203.0.113.7,Morava\n",
		"\ufeffDisplay_Name ;IP address;Office\r\nMorava;203.0.113.7;office\r\n",
		"Název\tAdresa\tNázev serveru\tZobrazovaný název\noffice\t203.0.113.7\t\tMorava",
		"Standorte\nStand: Januar, 2027\n\n;Name;Adresse;Notiz;Anzeigename\n;office;203.0.113.7;neu;Morava",
	} {
		rows, err := parseList([]byte(list))
		if err != nil || len(rows) != 1 || rows[0].Announcement != want || rows[0].problem != nil {
			t.Errorf("%q: got %+v, %v", list, rows, err)
		}
	}
}

func TestUnclearListIsRefused(t *testing.T) {
	c := newCompany(t)
	for list, want := range map[string]string{
		"name,region,from\nzlin,Morava,203.0.113.7":   `Line 1: The heading "region" is unknown`,
		"office,name,from\nzlin,Morava":               `Line 1: The headings "office" and "name" mean the same`,
		"from,host\n203.0.113.7,zlin":                 "Line 1: The column with the heading “name” is missing",
		"name,from,host,shown,region\nzlin,,,,Morava": `Line 1: The heading "region" is unknown`,
		"name,from\nzlin,203.0.113.7,,,Morava":        "Line 2: A value is in a column without a heading",
		"name,,from\nzlin,Morava,203.0.113.7":         "Line 2: A value is in a column without a heading",
		"zlin,203.0.113.7\nname,,host\nbrno":          "Line 2: Headings can appear only once",
		"zlin,203.0.113.7,,\"Morava":                  "Line 1: A closing quotation mark",
	} {
		err := c.announce(list)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", list, err, want)
		}
	}
}

func TestAHiddenRowAnnouncesNothing(t *testing.T) {
	rows := parseSheet([]table.Row{{Cells: []string{"zlin", "203.0.113.7"}, IsHidden: true}}, true)
	if len(rows) != 1 || rows[0].problem == nil {
		t.Errorf("got %+v", rows)
	}
}

func TestASheetWithOnlyNamesIsReadWithAWarning(t *testing.T) {
	rows := parseSheet([]table.Row{{Cells: []string{"zlin"}}}, true)
	if len(rows) != 1 || rows[0].Name != "zlin" || rows[0].problem != nil || rows[0].warning == "" {
		t.Errorf("got %+v", rows)
	}
}

func TestOnlyAGuessedColumnCausesAWarning(t *testing.T) {
	c := newCompany(t)
	for list, want := range map[string]int{
		"name,from,region\nzlin,203.0.113.7,Morava\nbrno": 1,
		"name,from\nzlin,203.0.113.7,,Morava":             1,
		"name,from,region\nzlin,203.0.113.7":              0,
		"name,from,note\nzlin,203.0.113.7,Morava":         0,
		"zlin,203.0.113.7,,Morava":                        0,
	} {
		offices, err := c.expect(t.Context(), apitypes.ExpectRequest{List: []byte(list)})
		if warning := apitypes.ListWarning(offices); err != nil || strings.Count(warning, "in this order") != want {
			t.Errorf("%q: got %q, %v", list, warning, err)
		}
	}
}
