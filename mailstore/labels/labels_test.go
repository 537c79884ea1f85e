package labels

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"posthouse/mailstore"
)

func TestKeywordOf(t *testing.T) {
	for name, want := range map[string]mailstore.Flag{
		"to do": "$label4", "Důležité": "$label1", "Später": "$label5", "VIP": "VIP",
		"R&D (a/b)": "R=26D=20=28a/b=29", "Účty": "=c3=9a=c4=8dty", "請求": "=e8=ab=8b=e6=b1=82", "a=20": "a=3d20",
		"Junk": "=4aunk", "$Forwarded": "=24Forwarded", `\Deleted`: "=5cDeleted", "for:a@b": "=66or:a@b",
	} {
		if got := KeywordOf(name); got != want || !(Label{Keyword: got}).IsNamed(name) {
			t.Errorf("%q has the keyword %q, want %q", name, got, want)
		}
	}
}

func TestKeywordsOfMailClientsGetTitles(t *testing.T) {
	for keyword, want := range map[mailstore.Flag]string{
		"$Label2": "Pracovní", "=c3=9a=c4=8dty": "Účty", "iOS": "iOS", "Done": "Done", "=00=ff": "=00=ff",
		"r&-d_team": "R&d team", "z&aoe-kazn&ao0-ci": "Zákazníci", "&anobdq-ty": "Účty", "gr&apwa3w-e": "Grüße", "&istsqg-": "&istsqg-",
		`\Seen`: "", "$Forwarded": "", "NonJunk": "", "junk": "", "done": "", "for:a@b": "", "$From12": "", "$label6": "", "a b": "",
	} {
		got := ""
		for _, l := range (Set{}).Of([]mailstore.Flag{keyword, keyword}) {
			got += l.Title("cs")
		}
		if got != want {
			t.Errorf("%q is shown as %q, want %q", keyword, got, want)
		}
	}
}

func TestPrepare(t *testing.T) {
	set := Set{{Keyword: "Old1", Name: "Renamed"}, {Keyword: "$label1", Name: "Urgent"}, {Keyword: "project_x"},
		{Keyword: "first", Name: "Gone", IsDeleted: true}}
	for name, want := range map[string]mailstore.Flag{
		" renamed\n": "Old1", "old1": "old1_1", "Important": "Important", "Project X": "project_x", "Gone": "first",
	} {
		if got, err := set.Prepare(Label{Name: name}); err != nil || got.Keyword != want || got.IsDeleted {
			t.Errorf("%q becomes %+v, %v; want %q", name, got, err, want)
		}
	}

	for i := 0; len(set.Listed()) < MaxLabels; i++ {
		set = append(set, Label{Keyword: mailstore.Flag(fmt.Sprint("k", i))})
	}
	for l, want := range map[Label]error{
		{Name: " "}: ErrInvalid,
		{Name: strings.Repeat("x", MaxNameChars+1)}: ErrInvalid,
		{Keyword: `\Seen`, Name: "x"}:               ErrInvalid,
		{Name: "x", Color: Colors + 1}:              ErrInvalid,
		{Keyword: "Old1", Name: "urgent"}:           ErrExists,
		{Keyword: "Old1", Name: "Gone"}:             nil,
		{Name: "x"}:                                 ErrTooMany,
	} {
		if _, err := set.Prepare(l); !errors.Is(err, want) {
			t.Errorf("%+v: %v, want %v", l, err, want)
		}
	}
}

func FuzzAnyNameGetsAUsableKeyword(f *testing.F) {
	for _, seed := range []string{"&a-&,,,-", "=", "junk", "$label1", strings.Repeat("請", MaxNameChars), "=?utf-8?q?=00?=,,\xff"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		Label{Keyword: mailstore.Flag(text)}.Title("en")
		keywords := Categories([]byte("X-MS-Exchange-Organization-SCL: 1\r\nKeywords: " + text + "\r\n\r\n"))
		if name := cleanName(text); name != "" {
			keywords = append(keywords, KeywordOf(name))
		}
		for _, keyword := range keywords {
			if !IsUsable(keyword) || (Label{Keyword: keyword}).Title("en") == "" {
				t.Errorf("%q gives the keyword %q", text, keyword)
			}
		}
	})
}
