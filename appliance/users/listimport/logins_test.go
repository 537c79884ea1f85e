package listimport

import (
	"os"
	"strings"
	"testing"
)

func describeCredentials(text string) string {
	all, err := ParseCredentials([]byte(text))
	if err != nil {
		return err.Error()
	}
	var lines []string
	for _, c := range all {
		lines = append(lines, strings.Join(c.Fields, "/"))
	}
	return strings.Join(lines, "\n")
}

func TestCredentialsAsSpreadsheetsSaveThem(t *testing.T) {
	for _, text := range []string{
		"sep=,\naddress,user name,password\nanna@x.test,old,first word\n",
		"address,user name,password\nAdresa,Uživatelské jméno,Heslo\nanna@x.test,old,first word\n",
		"Migration,,\n\nExported,2027-01-05,\naddress,user name,password\nanna@x.test,old,first word\n",
		"address;user name;password\ranna@x.test;old;first word\r",
		"```csv\nanna@x.test,old,first word\n```",
		"Password,No.,Login,E-mail\nfirst word,1,old,anna@x.test\n",
		"Old address,New address,Old password,New password\nold,Anna <anna@x.test>,first word,other\n",
		"address,password,user name\nanna@x.test\u00a0,first word,old\n",
		"E-Mail;Benutzername;Passwort;Name\nanna@x.test;old;first word;J\xfcrgen\n",
		"\xff\xfe" + strings.Join(strings.Split("anna@x.test\told\tfirst word\r\n", ""), "\x00") + "\x00",
	} {
		if got := describeCredentials(text); got != "anna@x.test/old/first word" {
			t.Errorf("%q: %s", text, got)
		}
	}
}

func TestCredentialsInAWorkbookWithASheetOfNotes(t *testing.T) {
	data, err := os.ReadFile("testdata/logins.xlsx")
	if err != nil {
		t.Fatal(err)
	}
	const want = "anna@company.test/anna.old/first word\nboris@company.test/boris/a,b 7\neva@company.test/eva/Xy9-secret"
	if got := describeCredentials(string(data)); got != want {
		t.Error(got)
	}
}

func TestCredentialsInIrregularLists(t *testing.T) {
	for text, want := range map[string]string{
		"anna;a,b,c\nboris;d,e,f\n":                      "anna/a,b,c\nboris/d,e,f",
		"anna,a;b|c\td\n":                                "anna/a;b|c\td",
		"# it's \"new; really\nanna, old, secret \n":     "anna/old/secret ",
		"anna,,\" a \"\"b\"\" \"\n":                      `anna// a "b" `,
		"anna\t\t a\"b\n":                                `anna// a"b`,
		"anna\told\t \"a\nboris\told\t \"b\"\n":          "anna/old/ \"a\nboris/old/ \"b\"",
		"anna\told\t\"a\"b\"\r\nboris\told\t\"c":         "anna/old/a\"b\nboris/old/c",
		"anna\t,a,b\n":                                   "anna/,a,b",
		"anna;\nboris\neva\n":                            "anna\nboris\neva",
		strings.Repeat("a\n", 60) + "b;c,d":              strings.Repeat("a\n", 60) + "b/c,d",
		"anna\nboris\n":                                  "anna\nboris",
		"anna@x.test,#1\n":                               "anna@x.test/#1",
		"user1,mail1,password1\nmail,login,pass\n":       "user1/mail1/password1\nmail/login/pass",
		"email,name there,secret word\nanna,old,a\n":     "anna/old/a",
		"email,address,password\nanna,anna@old.test,a\n": "anna/anna@old.test/a",
		"user name,password\nanna,a\n":                   "anna//a",
	} {
		if got := describeCredentials(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestARefusalNamesTheLineButNoPassword(t *testing.T) {
	for text, want := range map[string]string{
		"anna,old,a\nboris,old,\"secret\n":                   "line 2 lacks a closing",
		"anna,old,\"secret\nboris,old,secret\"\n":            "line 1 lacks a closing",
		"anna\t\"a\"\n\nboris\t\"secret\neva\tb\n":           "line 3 lacks a closing",
		"password,email\nsecret,anna\nsec,ret,boris\n":       "line 3 has more fields",
		"\nemail,password,Password\nanna,secret,secret\n":    "columns 2 and 3 in line 2",
		"anna,old,a\nboris,old,secret\xe9\n":                 "line 2 is not encoded",
		"anna@x.test,old,a\n\nboris@x.test old secret\n":     "line 3 must start",
		"email,password\nanna secret\nboris@x.test,secret\n": "line 2 must start",
	} {
		if got := describeCredentials(text); !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%q: %s", text, got)
		}
	}
}

func FuzzParseCredentials(f *testing.F) {
	f.Add([]byte("sep=;\n# a\nPassword;No.;Login\n\"a;b\";1;anna\n"))
	f.Add([]byte("note,login,password\n\u200b,,\n"))
	f.Add([]byte("anna\t \"a\t\"b\"c\"\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		all, _ := ParseCredentials(data)
		for _, c := range all {
			if len(c.Fields) > 3 || c.Fields[0] == "" {
				t.Error(c)
			}
		}
	})
}
