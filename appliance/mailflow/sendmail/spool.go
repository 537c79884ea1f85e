package sendmail

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"io"
	"os"
)

// spoolBlockBytes is the size from which a message is stored in a file.
const spoolBlockBytes = 256 << 10

// spool holds a message for repeated attempts: its start in an unlinked temporary file, and the rest in memory.
// The message is encrypted with a key that is never stored, because the file's blocks outlast it, even at an encrypted office.
type spool struct {
	key       [32]byte
	file      *os.File
	fileBytes int64
	rest      bytes.Buffer
}

// fill reads the message. What cannot be written to the file stays in memory, so that a program can still report a full disk.
func (s *spool) fill(message io.Reader) error {
	rand.Read(s.key[:])
	message = s.crypt(message)

	for {
		_, err := io.CopyN(&s.rest, message, spoolBlockBytes)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		if s.flush() != nil {
			_, err := s.rest.ReadFrom(message)
			return err
		}
	}
}

// flush moves as much as possible from memory to the file.
func (s *spool) flush() error {
	if s.file == nil {
		file, err := os.CreateTemp("", "posthouse-sendmail-")
		if err != nil {
			return err
		}
		s.file = file
		if err := os.Remove(file.Name()); err != nil {
			return err
		}
	}
	n, err := s.rest.WriteTo(s.file)
	s.fileBytes += n
	return err
}

func (s *spool) sizeBytes() int64 { return s.fileBytes + int64(s.rest.Len()) }

// open returns an independent reader of the whole message.
func (s *spool) open() io.Reader {
	rest := bytes.NewReader(s.rest.Bytes())
	if s.file == nil {
		return s.crypt(rest)
	}
	return s.crypt(io.MultiReader(io.NewSectionReader(s.file, 0, s.fileBytes), rest))
}

// crypt encrypts or decrypts the message from its start.
func (s *spool) crypt(r io.Reader) io.Reader {
	block, _ := aes.NewCipher(s.key[:]) // the size is valid
	return cipher.StreamReader{S: cipher.NewCTR(block, make([]byte, aes.BlockSize)), R: r}
}

func (s *spool) close() {
	if s.file != nil {
		s.file.Close()
	}
}
