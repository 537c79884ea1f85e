package layout

import (
	"fmt"
	"strings"

	"rsc.io/qr"
)

// QR is a QR code drawn as an SVG path in a square of Size units.
type QR struct {
	// Size is the width and height of the square.
	Size int
	// Path is the SVG path data.
	Path string
}

// NewQR encodes text as a QR code.
func NewQR(text string) (QR, error) {
	c, err := qr.Encode(text, qr.M)
	if err != nil {
		return QR{}, err
	}
	const quiet = 4 // around it: ISO/IEC 18004 section 6.3.8
	var b strings.Builder
	for y := range c.Size {
		for x := range c.Size {
			if c.Black(x, y) {
				fmt.Fprintf(&b, "M%d %dh1v1h-1z", x+quiet, y+quiet)
			}
		}
	}
	return QR{c.Size + 2*quiet, b.String()}, nil
}
