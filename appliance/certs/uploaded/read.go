package uploaded

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"regexp"
	"strings"
	"unicode/utf16"

	"github.com/smallstep/pkcs7"
	"github.com/youmark/pkcs8"
	"software.sslmate.com/src/go-pkcs12"

	"posthouse/appliance/core/apitypes"
)

// pasted is what text is called that came without a file.
const pasted = "The pasted text"

// found is all that files have, whatever belongs together.
type found struct {
	certs []*x509.Certificate
	keys  []foundKey
}

type foundKey struct {
	crypto.Signer
	file string
}

// read takes all certificates and keys of files. It refuses a file that has neither, by its name.
func read(files []apitypes.CertificateFile, password string) (*found, error) {
	f := &found{}
	for _, x := range files {
		if x.Name == "" {
			x.Name = pasted
		}
		if err := f.read(x.Name, x.Content, password); err != nil {
			return nil, err
		}
	}
	return f, nil
}

// fileError returns the basis of an error for files that cannot be used as they are.
func fileError() apitypes.Error {
	return apitypes.Error{Kind: apitypes.Usage, Code: "certificate.file"}
}

// packed are the first bytes of archives.
var packed = []string{"PK\x03\x04", "7z\xbc\xaf", "Rar!", "\x1f\x8b"}

func (f *found) read(name string, content []byte, password string) error {
	for _, begin := range packed {
		if bytes.HasPrefix(content, []byte(begin)) {
			return fileError().WithText("%s is a compressed archive.", name).
				WithNext("Extract the archive and choose the files that it contains.")
		}
	}
	if bytes.HasPrefix(content, []byte("\xfe\xed\xfe\xed")) {
		return fileError().WithText("%s is a Java keystore.", name).
			WithNext("Export it as PKCS #12 (.p12) with the program that created it, and choose that file.")
	}
	had := len(f.certs) + len(f.keys)
	text, request := plain(content), false
	begins := bytes.Contains(text, []byte("-----BEGIN "))
	for begins {
		var block *pem.Block
		if block, text = pem.Decode(text); block == nil {
			break
		}
		switch kind := block.Type; {
		case kind == "CERTIFICATE" || kind == "X509 CERTIFICATE" || kind == "PKCS7" || kind == "CMS":
			if !f.signed(block.Bytes) {
				return fileError().WithText("%s contains a damaged certificate.", name).
					WithNext("Choose the original, unmodified file from the certificate authority.")
			}
		case strings.HasSuffix(kind, "PRIVATE KEY"):
			key, err := unlock(name, block, password)
			if err != nil {
				return err
			}
			f.keys = append(f.keys, foundKey{key, name})
		case strings.HasSuffix(kind, "CERTIFICATE REQUEST"):
			request = true
		}
	}
	switch {
	case len(f.certs)+len(f.keys) > had:
		return nil
	case request:
		return fileError().WithText("%s is a certificate signing request.", name).
			WithNext("Choose the certificate that the certificate authority sent back instead.")
	case begins:
		return fileError().WithText("%s is truncated.", name).
			WithNext("Include the entire text, from the BEGIN line through the END line.")
	}
	return f.binary(name, content, password)
}

var frame = regexp.MustCompile(`-----(?:BEGIN|END) [A-Z0-9 ]+-----`)

// plain makes PEM as the standard has it of text that went through editors, mail programs and forms.
func plain(b []byte) []byte {
	if len(b) > 2 && (b[0] == 0xff && b[1] == 0xfe || b[0] == 0xfe && b[1] == 0xff) { // UTF-16, as Windows writes it
		low := int(b[1] & 1) // 0 for little-endian
		var units []uint16
		for i := 2; i+1 < len(b); i += 2 {
			units = append(units, uint16(b[i+low])|uint16(b[i+1-low])<<8)
		}
		b = []byte(string(utf16.Decode(units)))
	}
	b = frame.ReplaceAll(b, []byte("\n$0\n")) // all may stand in one line
	lines := strings.FieldsFunc(string(b), func(r rune) bool { return r == '\r' || r == '\n' })
	var out strings.Builder
	for _, line := range lines {
		out.WriteString(strings.Trim(line, " \t\u00a0\ufeff>") + "\n")
	}
	return []byte(out.String())
}

// signed takes certificates: one, or several as PKCS #7 (.p7b).
func (f *found) signed(der []byte) bool {
	if certs, err := x509.ParseCertificates(der); err == nil && len(certs) > 0 {
		f.certs = append(f.certs, certs...)
		return true
	}
	if p, err := pkcs7.Parse(der); err == nil && len(p.Certificates) > 0 {
		f.certs = append(f.certs, p.Certificates...)
		return true
	}
	return false
}

// binary takes a file that is no text.
func (f *found) binary(name string, der []byte, password string) error {
	neither := fileError().WithText("%s contains neither a certificate nor a key.", name).
		WithNext("Try again without this file. Certificate files usually end in .crt, .cer, .pem or .pfx, and key files in .key.")
	if len(der) == 0 || der[0] != 0x30 { // an ASN.1 sequence: all forms below are one
		return neither
	}
	if f.signed(der) {
		return nil
	}
	if key := signer(der); key != nil {
		f.keys = append(f.keys, foundKey{key, name})
		return nil
	}
	key, first, others, err := pkcs12.DecodeChain(der, password)
	if err == nil {
		k, ok := key.(crypto.Signer)
		if !ok {
			return neither
		}
		f.keys, f.certs = append(f.keys, foundKey{k, name}), append(append(f.certs, first), others...)
		return nil
	}
	if errors.Is(err, pkcs12.ErrIncorrectPassword) || errors.Is(err, pkcs12.ErrDecryption) {
		return locked(name, password)
	}
	if _, err := x509.ParseCertificateRequest(der); err == nil {
		return fileError().WithText("%s is a certificate signing request.", name).
			WithNext("Choose the certificate that the certificate authority sent back instead.")
	}
	if k, err := unlock(name, &pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: der}, password); err == nil {
		f.keys = append(f.keys, foundKey{k, name})
		return nil
	}
	if strings.Contains(err.Error(), "private key missing") {
		return fileError().WithText("%s does not contain a private key.", name).
			WithNext("Export the certificate again from where it was created, and include the private key.")
	}
	return neither
}

// locked is the error of a file that a password does not open.
func locked(name, password string) error {
	e := apitypes.Errorf(apitypes.Usage, apitypes.CodeCertificatePassword, "%s is password-protected.", name)
	if password != "" {
		e = e.WithText("%s is protected by a different password.", name)
	}
	return e.WithNext("Enter the password that was set when the file was created, or the one that came with the file.")
}

// unlock reads a private key, with a password if it has one.
func unlock(name string, block *pem.Block, password string) (crypto.Signer, error) {
	der := block.Bytes
	encrypted := block.Headers["DEK-Info"] != ""
	var err error
	switch {
	case encrypted && password == "" || block.Type == "ENCRYPTED PRIVATE KEY" && password == "":
		return nil, locked(name, password)
	case encrypted:
		//lint:ignore SA1019 old programs still write keys so, and the file is on its way to be replaced by a plain one
		if der, err = x509.DecryptPEMBlock(block, []byte(password)); err != nil {
			return nil, locked(name, password)
		}
	case block.Type == "ENCRYPTED PRIVATE KEY":
		if der, err = decrypt(der, password); err != nil && strings.Contains(err.Error(), "support") {
			return nil, fileError().WithText("%s uses an unsupported encryption method.", name).
				WithNext("Export the key without a password or as PKCS #12 (.pfx), and choose that file.")
		} else if err != nil {
			return nil, locked(name, password)
		}
	}
	key := signer(der)
	switch {
	case key == nil && encrypted:
		return nil, locked(name, password) // one wrong password of 256 seems to be right
	case key == nil:
		return nil, fileError().WithText("%s contains a damaged private key.", name).
			WithNext("Choose the original, unmodified key file.")
	}
	return key, nil
}

// decrypt opens an encrypted key of PKCS #8 (RFC 5958).
func decrypt(der []byte, password string) (plain []byte, err error) {
	defer func() {
		if recover() != nil { // the library does not look at the lengths of what is damaged
			err = errors.New("malformed key")
		}
	}()
	key, err := pkcs8.ParsePKCS8PrivateKey(der, []byte(password))
	if err != nil {
		return nil, err
	}
	return x509.MarshalPKCS8PrivateKey(key)
}

// signer reads a key as PKCS #8, PKCS #1 or SEC 1 has it; nil: it is none.
func signer(der []byte) crypto.Signer {
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err == nil {
		s, _ := key.(crypto.Signer)
		return s
	}
	var old *rsa.PrivateKey
	if old, err = x509.ParsePKCS1PrivateKey(der); err == nil {
		return old
	}
	var curve *ecdsa.PrivateKey
	if curve, err = x509.ParseECPrivateKey(der); err == nil {
		return curve
	}
	return nil
}
