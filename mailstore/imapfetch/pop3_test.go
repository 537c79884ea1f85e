package imapfetch

import (
	"io"
	"net"
	"strings"
	"testing"

	"github.com/knadh/go-pop3"
)

// fetchByPOP3 returns the messages that a server with the given responses yields before the first error.
func fetchByPOP3(t testing.TB, responses string) (texts []string) {
	ours, theirs := net.Pipe()
	go io.Copy(io.Discard, theirs)
	client, err := pop3.New(pop3.Opt{Dialer: securedConn{ours, strings.NewReader("+OK\r\n" + responses)}}).NewConn()
	if err != nil {
		t.Fatal(err)
	}
	in := &pop3Inbox{connection: newConnection(t.Context(), "pop.example", ours), client: client, maxBytes: 10}
	defer in.Close()
	listed, _ := in.List()
	for _, m := range listed {
		text, err := in.Fetch(m)
		if err != nil {
			break
		}
		texts = append(texts, string(text))
	}
	return texts
}

func FuzzPOP3YieldsOnlyWholeMessages(f *testing.F) {
	const listing = "+OK\n1 4\n.\n+OK\n1 a\n.\n"
	for responses, want := range map[string]string{
		listing + "+OK\n..x\n.\n":                               ".x\r\n",
		listing + "+OK\ncut short\n":                            "",
		listing + "+OK\nlarger than announced\n.\n":             "",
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
			if len(text) > 10 {
				t.Errorf("%q exceeds the limit", text)
			}
		}
	})
}
