package accessrules

import (
	"encoding/base64"
	"encoding/binary"
	"slices"
	"strings"

	"posthouse/appliance/core/setting"
	"posthouse/appliance/security/signin"
)

// protocolNames has the protocol of each bit.
var protocolNames = signin.ProtocolNames()

var (
	imapProtocol       = protocolFlags(signin.IMAP)
	davProtocol        = protocolFlags(signin.DAV)
	webProtocol        = protocolFlags(signin.Web)
	adminProtocol      = protocolFlags(signin.Admin)
	pop3Protocol       = protocolFlags(signin.POP3)
	ldapProtocol       = protocolFlags(signin.LDAP)
	activeSyncProtocol = protocolFlags(signin.ActiveSync)

	clientProtocols = protocolFlags(signin.ProtocolNamesWhere(signin.Protocol.IsForClients)...)
	userProtocols   = clientProtocols | webProtocol
	// documentProtocols are those that the document can hold.
	documentProtocols = adminProtocol<<1 - 1
)

func protocolFlags[Name ~string](names ...Name) (all flags) {
	for _, name := range names {
		all |= flagOf(protocolNames, string(name))
	}
	return all
}

// protocols returns the protocols that the rule covers. A rule that denies IMAP or DAV also denies the other protocols
// that serve the same data, so that turning them on opens nothing that the rule has closed.
func (r *rule) protocols() flags {
	if r.when.Protocols == 0 {
		return userProtocols &^ r.except.Protocols
	}
	covered := r.when.Protocols &^ r.except.Protocols
	if !r.Allow && covered&imapProtocol != 0 {
		covered |= pop3Protocol | ldapProtocol | activeSyncProtocol
	}
	if !r.Allow && covered&davProtocol != 0 {
		covered |= ldapProtocol | activeSyncProtocol
	}
	return covered &^ r.except.Protocols
}

// The document's format has no bits for the later protocols: POP3, LDAP and ActiveSync. It holds each rule without them, and
// the setting protocolsKey has the real protocols of the rules that name one.
const (
	protocolsEntrySize = 6
	// protocolsSeparator precedes the value of protocolsKey in the result of storedText.
	protocolsSeparator = "|"
)

// protocolsKey holds the protocols of the rules that name a later one, as unpadded base64 in brackets. Each entry is a rule's ID (4
// bytes, big-endian), the protocols of its conditions and those of its exceptions (1 byte each).
var protocolsKey = setting.Key[string]{Name: "access.rules.protocols", Codec: setting.Text,
	Label: setting.Label{Name: "access rules", IsSecondary: true}}

// forDocument returns the protocols of a rule's conditions and exceptions without the later ones. A rule that names only
// these must not become one for all protocols, so it names IMAP and excepts it.
func forDocument(when, except flags) (flags, flags) {
	if when != 0 && when&documentProtocols == 0 {
		return imapProtocol, except&documentProtocols | imapProtocol
	}
	return when & documentProtocols, except & documentProtocols
}

// encodeProtocols returns the value of protocolsKey.
func (d *document) encodeProtocols() string {
	var data []byte
	for _, r := range d.rules {
		if (r.when.Protocols|r.except.Protocols)&^documentProtocols != 0 {
			data = append(binary.BigEndian.AppendUint32(data, r.ID), byte(r.when.Protocols), byte(r.except.Protocols))
		}
	}
	if data == nil {
		return ""
	}
	return "[" + base64.RawStdEncoding.EncodeToString(data) + "]"
}

// decodeProtocols applies the value of protocolsKey. It skips the entry of a rule whose protocols an early release has changed.
func (d *document) decodeProtocols(value string) (ok bool) {
	data, err := base64.RawStdEncoding.DecodeString(strings.Trim(value, "[]"))
	if err != nil || len(data)%protocolsEntrySize != 0 {
		return false
	}
	for entry := range slices.Chunk(data, protocolsEntrySize) {
		i := slices.IndexFunc(d.rules, func(r rule) bool { return r.ID == binary.BigEndian.Uint32(entry) && !r.isUnreadable })
		if i < 0 {
			continue
		}
		r, when, except := &d.rules[i], flags(entry[4]), flags(entry[5])
		if w, e := forDocument(when, except); w == r.when.Protocols && e == r.except.Protocols {
			r.when.Protocols, r.except.Protocols = when, except
		}
	}
	return true
}
