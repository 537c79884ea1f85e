package footers

import (
	"fmt"
	"hash/crc32"
	"maps"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/officelevel"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// A footer is stored as "1 CHECKSUM\n", the text, a NUL and the HTML, split over up to four settings values. The
// checksum changes the first value with every change, so the audit log can ignore the others. Each value is
// in square brackets, which keeps its content out of that log.
const (
	keyPrefix     = "domain.footer"
	formatVersion = "1"

	maxTemplateBytes = 16000 // of the text and the HTML together; fits into valuesPerFooter values
	valuesPerFooter  = 4
	maxValues        = 48 // the share of all footers in domain.MaxValues; it grows with domain.Limits
)

// keyOf returns the key of a domain's footer. Its values end in the domain's ID, which survives a rename. A footer that
// this version cannot read is the zero template.
func keyOf(id mesh.ID) setting.Key[apitypes.FooterTemplate] {
	return setting.Key[apitypes.FooterTemplate]{Name: keyPrefix + "." + id.String(), Codec: setting.Format(decode, encode),
		Pieces: func(first string) []string {
			keys := []string{first}
			for i := 2; i <= valuesPerFooter; i++ {
				keys = append(keys, fmt.Sprintf("%s-part.%d.%s", keyPrefix, i, id))
			}
			return keys
		}}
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
	return state.Settings().Values[keyOf(id).Name] != ""
}

// Removal returns the values of a domain.SetSettings command that deletes the footer of the mail domain with the given ID.
func Removal(id mesh.ID) map[string]string {
	changes := map[string]string{}
	_ = keyOf(id).Put(changes, apitypes.FooterTemplate{}) // an empty value always fits
	return changes
}

// countValues returns the number of values that footers occupy.
func countValues(values map[string]string) (n int) {
	for key := range values {
		if strings.HasPrefix(key, keyPrefix) {
			n++
		}
	}
	return n
}

// checkSpace returns an error if the changes do not fit into the settings.
func checkSpace(state *domain.Machine, changes map[string]string) error {
	after := map[string]string{}
	maps.Copy(after, state.Settings().Values)
	maps.Copy(after, changes)
	maps.DeleteFunc(after, func(_, value string) bool { return value == "" })
	limit := state.Limits().Values
	if countValues(after) <= limit*maxValues/domain.MaxValues && len(after) <= limit {
		return nil
	}
	return officelevel.SuggestFinalizing(state, apitypes.Errorf(apitypes.Conflict, "footer.full",
		"There is not enough space in the company's settings for this footer. Shorten it, or remove the footer of another domain."))
}
