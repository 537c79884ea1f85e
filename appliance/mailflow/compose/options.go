package compose

import (
	"bytes"
	"slices"
	"strings"

	"posthouse/mailstore/access"
)

// ReceiptField requests a read receipt (RFC 8098 section 2.1).
const ReceiptField = "Disposition-Notification-To"

// Options are the fields of Draft.Header that the editor offers. Every release keeps that header, and mail clients read it.
type Options struct {
	Importance   access.Importance
	WantsReceipt bool
}

// Options returns the draft's options.
func (d *Draft) Options() Options {
	var m access.Message
	for _, field := range d.Header {
		name, value, _ := strings.Cut(string(field), ":")
		m.Header = append(m.Header, access.Field{Name: name, Value: value})
	}
	return Options{m.Importance(), m.Field(ReceiptField) != ""}
}

// SetOptions changes the draft's options. A receipt is requested for the present sender.
func (d *Draft) SetOptions(o Options) {
	d.SetImportance(o.Importance)
	d.SetField(ReceiptField, "")
	if o.WantsReceipt {
		d.SetField(ReceiptField, formatAddresses([]Recipient{{Address: d.From}}))
	}
}

// SetImportance changes the draft's importance. An unknown value means normal.
func (d *Draft) SetImportance(i access.Importance) {
	if i == d.Options().Importance {
		return
	}

	priority := map[access.Importance]string{access.HighImportance: "1", access.LowImportance: "5"}[i]
	if priority == "" {
		i = ""
	}
	d.SetField("Importance", string(i))
	d.SetField("X-Priority", priority)
	d.SetField("X-MSMail-Priority", "")
}

// SetField replaces a field of Header with an encoded value. An empty value removes it.
func (d *Draft) SetField(name, value string) {
	d.Header = slices.DeleteFunc(slices.Clone(d.Header), func(field []byte) bool {
		own, _, _ := bytes.Cut(field, []byte(":"))
		return strings.EqualFold(string(own), name)
	})
	if value != "" {
		d.Header = append(d.Header, []byte(name+": "+value+"\r\n"))
	}
}
