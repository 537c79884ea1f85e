package listimport

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// titles are the usual headings of the first column, without separators between the letters.
var titles = []string{"address", "email", "mail", "emailaddress", "mailaddress", "mailbox", "user", "username"}

func isTitle(cell string) bool {
	cell = strings.Map(func(r rune) rune {
		if strings.ContainsRune(" -_", r) {
			return -1
		}
		return unicode.ToLower(r)
	}, cell)
	return slices.Contains(titles, cell)
}

// ParseCredentials parses a list of users' credentials for another server and returns the fields of each line. A
// line has an address and up to two more fields, the user name and password. Fields are separated by commas,
// semicolons or tabs. A header line, empty lines and trailing empty fields (which spreadsheets add) are ignored.
// Errors never quote a line, because it may contain a password.
func ParseCredentials(text []byte) (all [][]string, err error) {
	if !utf8.Valid(text) { // a password would be sent with other letters than the person's
		return nil, errors.New(`the list is not encoded in UTF-8: save it as "CSV UTF-8"`)
	}
	text = bytes.TrimPrefix(text, []byte("\ufeff")) // as Excel writes it
	c := csv.NewReader(bytes.NewReader(text))
	for line := range bytes.Lines(text) {
		if at := bytes.IndexAny(line, ",;\t"); at >= 0 && line[0] != '#' {
			c.Comma = rune(line[at])
			break
		}
	}
	copied := c.Comma == '\t' // cells of a sheet, where an empty one counts and a quotation mark is one
	c.FieldsPerRecord, c.TrimLeadingSpace, c.LazyQuotes, c.Comment = -1, !copied, copied, '#'
	for first := true; ; {
		line, err := c.Read()
		if err == io.EOF && len(all) == 0 {
			return nil, errors.New("the list contains no users")
		}
		if err == io.EOF {
			return all, nil
		}
		if err != nil {
			return nil, err
		}
		at, _ := c.FieldPos(0)
		for len(line) > 0 && strings.TrimSpace(line[len(line)-1]) == "" {
			line = line[:len(line)-1]
		}
		switch {
		case len(line) == 0:
			continue
		case first && isTitle(line[0]):
			first = false
			continue
		case len(line) > 3:
			return nil, fmt.Errorf("line %d has more fields than address, user name and password; enclose any value that contains a comma or "+
				"semicolon in quotes", at)
		case strings.TrimSpace(line[0]) == "":
			return nil, fmt.Errorf("line %d has no address", at)
		case strings.ContainsAny(strings.TrimSpace(line[0]), " \t,;:|"):
			return nil, fmt.Errorf("line %d must start with an address followed by a comma or semicolon", at)
		}
		first = false
		line[0] = strings.TrimSpace(line[0])
		all = append(all, line)
	}
}
