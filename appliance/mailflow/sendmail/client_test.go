package sendmail

import (
	"context"
	"hash/crc32"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"posthouse/mesh"
	"posthouse/transport"
)

// serveSecondAttempt runs a Server that expects the given message, and defers it once. It returns the socket.
func serveSecondAttempt(t *testing.T, message string) string {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "mail.sock")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}

	want := crc32.ChecksumIEEE([]byte(message))
	var attempts atomic.Int32
	server := &http.Server{Handler: New(Deps{
		Host:            func() string { return "hq.company.test" },
		Domain:          func() string { return "company.test" },
		MaxMessageBytes: func() int64 { return 1 << 30 },
		Log:             slog.New(slog.DiscardHandler),
		OfficeMayUse:    func(string) bool { return true },
		MayName:         func(_, _ mesh.Address) bool { return true },
		QueueMessage: func(_ context.Context, _ transport.MessageID, _ mesh.Address, _ []mesh.Address, body io.Reader) (string, error) {
			sum := crc32.NewIEEE()
			if size, err := io.Copy(sum, body); err != nil || sum.Sum32() != want {
				t.Errorf("received another message, of %d bytes: %v", size, err)
			}
			if attempts.Add(1) == 1 {
				return "", transport.Faultf(451, "4.3.2", "Restarting")
			}
			return "1", nil
		},
	})}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	return socket
}

func messageOfSize(sizeBytes int) string {
	return "From: anna@company.test\r\n\r\n" + strings.Repeat("0123456789abcde\r\n", sizeBytes/17)
}

func TestLargeMessageIsStreamed(t *testing.T) {
	const sizeBytes = 16 << 20
	message := messageOfSize(sizeBytes)
	socket := serveSecondAttempt(t, message)
	t.Setenv("TMPDIR", t.TempDir())

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if err := Send(t.Context(), socket, Options{To: []string{"jan@example.net"}}, strings.NewReader(message)); err != nil {
		t.Fatal(err)
	}
	runtime.ReadMemStats(&after)

	allocated := after.TotalAlloc - before.TotalAlloc
	t.Logf("allocated %d KiB", allocated>>10)
	if allocated > sizeBytes/2 {
		t.Error("the message was held in memory")
	}
	if files, err := os.ReadDir(os.TempDir()); err != nil || len(files) > 0 {
		t.Errorf("temporary files: %v, %v", files, err)
	}
}

func TestSendWithoutTemporaryDirectory(t *testing.T) {
	message := messageOfSize(1 << 20)
	socket := serveSecondAttempt(t, message)
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	if err := Send(t.Context(), socket, Options{To: []string{"jan@example.net"}}, strings.NewReader(message)); err != nil {
		t.Error(err)
	}
}
