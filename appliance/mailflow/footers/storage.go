package footers

import (
	"fmt"
	"hash/crc32"
	"maps"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	formatVersion = "1"

	maxTemplateBytes = 16000 // of the text and the HTML together; fits into valuesPerFooter values
	valuesPerFooter  = 4
	maxValues        = 48 // the share of all footers in domain.MaxValues; it grows with domain.Limits
)

var (
	// footerKey holds a domain's footer: "1 CHECKSUM\n", the text, a NUL and the HTML. The checksum changes the first piece with every
	// change, so the audit log can ignore the others. A footer that this version cannot read is the zero template.
	footerKey = setting.Key[apitypes.FooterTemplate]{Name: "domain.footer.", Codec: setting.Format(decode, encode), Pieces: pieces,
		Owner: setting.Domain,
		Label: setting.Label{Name: "footer", Sentences: map[string]string{
			"": "Changed the footer for %s", "none": "Removed the footer for %s"}}}
	// furtherPieces holds the second to fourth piece of a footer. The suffix is the number, a dot and the domain's ID.
	furtherPieces = setting.Key[string]{Name: "domain.footer-part.", Codec: setting.Text, Owner: setting.Piece,
		Label: setting.Label{Name: "footer", IsSecondary: true}}
)

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(footerKey, furtherPieces)

// keyOf returns the key of a domain's footer. Its values end in the domain's ID, which survives a rename.
func keyOf(id mesh.ID) setting.Key[apitypes.FooterTemplate] { return footerKey.For(id.String()) }

func pieces(first string) []string {
	id := first[strings.LastIndexByte(first, '.')+1:]
	keys := []string{first}
	for i := 2; i <= valuesPerFooter; i++ {
		keys = append(keys, furtherPieces.For(fmt.Sprintf("%d.%s", i, id)).Name)
	}
	return keys
}

func encode(t apitypes.FooterTemplate) string {
	if t == (apitypes.FooterTemplate{}) {
		return ""
	}
	text := t.Text + "\x00" + t.HTML
	return fmt.Sprintf("%s %08x\n%s", formatVersion, crc32.ChecksumIEEE([]byte(text)), text)
}

func decode(stored string) (t apitypes.FooterTemplate) {
	if header, rest, _ := strings.Cut(stored, "\n"); strings.HasPrefix(header, formatVersion+" ") {
		t.Text, t.HTML, _ = strings.Cut(rest, "\x00")
	}
	return t
}

// IsSet reports whether the mail domain with the given ID has a footer.
func IsSet(state *domain.Machine, id mesh.ID) bool {
	return keyOf(id).IsStored(state)
}

// checkSpace returns an error if the changes do not fit into the settings.
func checkSpace(state *domain.Machine, changes map[string]string) error {
	after := maps.Collect(setting.EveryValue(state))
	maps.Copy(after, changes)
	maps.DeleteFunc(after, func(_, value string) bool { return value == "" })
	limit := state.Limits().Values
	if len(Declared.Values(setting.Pending(after))) <= limit*maxValues/domain.MaxValues && len(after) <= limit {
		return nil
	}
	return apitypes.Errorf(apitypes.Conflict, "footer.full",
		"There is not enough space in the company's settings for this footer. Shorten it, or remove the footer of another domain.")
}
