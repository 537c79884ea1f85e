package access

import "strings"

// Importance is how important the sender considers a message. Its values are those of the header field (RFC 2156 section 5.3.4).
type Importance string

// The importances.
const (
	LowImportance    Importance = "low"
	NormalImportance Importance = "normal"
	HighImportance   Importance = "high"
)

// Field returns the value of the first header field with a name, or "". m.Header must be set.
func (m *Message) Field(name string) string {
	for _, f := range m.Header {
		if strings.EqualFold(f.Name, name) {
			return strings.TrimSpace(f.Value)
		}
	}
	return ""
}

// Importance reads the field of that name, which Outlook writes, or else Thunderbird's X-Priority. m.Header must be set.
func (m *Message) Importance() Importance {
	switch i := Importance(strings.ToLower(m.Field("Importance"))); i {
	case LowImportance, HighImportance:
		return i
	}

	switch (m.Field("X-Priority") + " ")[0] {
	case '1', '2':
		return HighImportance
	case '4', '5':
		return LowImportance
	}
	return NormalImportance
}
