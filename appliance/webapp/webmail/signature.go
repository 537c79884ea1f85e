package webmail

import (
	"encoding/json"
	"net/url"

	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/users/portal"
)

// maxRequestedSignatures limits one request: the editor needs the previous signature and the next one.
const maxRequestedSignatures = 2

// signer returns an Author that has only the user's identities and signatures.
func (s *Webmail) signer(who portal.User) (a compose.Author, err error) {
	a.Identities = s.identities(who)
	if a.Signature, err = s.d.Settings.DefaultSignature(who); err == nil {
		a.OwnSignatures, err = s.d.Signatures.Own(who)
	}
	return a, err
}

// author describes the user who opens the compose page with the given query.
func (s *Webmail) author(v *request, q url.Values) (compose.Author, error) {
	a, err := s.signer(v.User)
	a.Language, a.Zone, a.IsPlain, a.MaxMessageBytes = v.Lang, v.Now.Location(), q.Has("plain"), s.h.Company.MaxMessageBytes()
	return a, err
}

// signatureOf returns the signature for the user's messages from an address.
func (s *Webmail) signatureOf(who portal.User, address string) (compose.Signature, error) {
	a, err := s.signer(who)
	return a.SignatureOf(address), err
}

// serveSignatures responds with the signature of each address, as JSON for compose-signature.js.
func (s *Webmail) serveSignatures(v *request, addresses []string) error {
	if len(addresses) > maxRequestedSignatures {
		return errMalformedForm
	}
	a, err := s.signer(v.User)
	if err != nil {
		return err
	}
	var all []map[string]string
	for _, address := range addresses {
		signature := a.SignatureOf(address)
		all = append(all, map[string]string{"text": signature.Text, "html": signature.RichText()})
	}
	h := v.ResponseWriter.Header()
	h.Set("Content-Type", "application/json")
	h.Set("Cache-Control", "no-store")
	return json.NewEncoder(v.ResponseWriter).Encode(all)
}
