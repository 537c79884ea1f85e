package imapfetch

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"
)

// fetchByPOP3 returns the messages that a server with the given responses yields before the first error.
func fetchByPOP3(t testing.TB, responses string) (texts []string) {
	ours, theirs := net.Pipe()
	go io.Copy(io.Discard, theirs)
	c := newConnection(t.Context(), "pop.example", ours)
	c.w.r = bufio.NewReaderSize(strings.NewReader(responses), 16)
	in, err := newPOP3Inbox(c, 20)
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	listed, _ := in.List()
	for _, m := range listed {
		var text strings.Builder
		if in.Fetch(m, &text) != nil {
			break
		}
		texts = append(texts, text.String())
	}
	return texts
}

func FuzzPOP3YieldsOnlyWholeMessages(f *testing.F) {
	const listing = "+OK\n1 4\n.\n+OK\n1 a\n.\n"
	for responses, want := range map[string]string{
		listing + "+OK\n..x\n.\n+OK\n":                          ".x\n",
		listing + "+OK\n0123456789abcdef.\n.\r\n+OK\n":          "0123456789abcdef.\n",
		listing + "+OK\nabc\n.\n":                               "abc\n",
		listing + "+OK\na\n.\nnot stuffed\n.\n+OK\n":            "",
		listing + "+OK\na\n.\n\nb\n.\n+OK\n":                    "",
		listing + "+OK\ncut short\n":                            "",
		listing + "+OK\nlarger than the maximum\n.\n":           "",
		"+OK\n1 4\n2 4\n.\n+OK\n2 a\n.\n+OK\nx\n.\n":            "",
		"+OK\n1 4\n2 5\n.\n+OK\n1 same\n2 same\n.\n+OK\nx\n.\n": "",
	} {
		if got := strings.Join(fetchByPOP3(f, responses), ""); got != want {
			f.Errorf("%q: got %q", responses, got)
		}
		f.Add(responses)
	}
	f.Fuzz(func(t *testing.T, responses string) {
		for _, text := range fetchByPOP3(t, responses) {
			if len(text) > 20 {
				t.Errorf("%q exceeds the limit", text)
			}
		}
	})
}
