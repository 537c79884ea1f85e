package sendmail

import (
	"bytes"
	"io"
	"strings"
	"testing"
)

func TestSpoolFileIsUnreadable(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	message := strings.Repeat("confidential\r\n", spoolBlockBytes/10)
	var s spool
	defer s.close()
	if err := s.fill(strings.NewReader(message)); err != nil {
		t.Fatal(err)
	}

	stored, err := io.ReadAll(io.NewSectionReader(s.file, 0, s.fileBytes))
	if err != nil || len(stored) == 0 || bytes.Contains(stored, []byte("confidential")) {
		t.Errorf("the file of %d bytes is empty or readable: %v", len(stored), err)
	}
	if text, err := io.ReadAll(s.open()); err != nil || string(text) != message {
		t.Errorf("read another message, of %d bytes: %v", len(text), err)
	}
}
