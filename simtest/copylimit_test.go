package simtest

import (
	"crypto/sha256"
	"encoding/base64"
	"math/rand/v2"
	"strings"
)

// attachmentText returns a test message of about size bytes that compresses only as an attachment does, to three quarters.
func attachmentText(from, to, subject string, size int) string {
	var b strings.Builder
	b.WriteString(text(from, to, subject))
	random := rand.NewChaCha8(sha256.Sum256([]byte(to + subject)))
	for line := make([]byte, 57); b.Len() < size; {
		random.Read(line)
		b.WriteString(base64.StdEncoding.EncodeToString(line) + "\r\n")
	}
	return b.String()
}
