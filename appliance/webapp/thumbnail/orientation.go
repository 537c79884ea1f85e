package thumbnail

import (
	"bytes"
	"encoding/binary"
	"image"
)

// orientation is the Exif tag that says how a stored image must be turned for display, from 1 (not at all) to 8.
type orientation uint16

const upright orientation = 1

// exifOrientation returns the orientation of a JPEG file. It returns upright for other formats and for a missing or malformed tag.
func exifOrientation(file []byte) orientation {
	const app1, startOfScan = 0xe1, 0xda
	rest, isJPEG := bytes.CutPrefix(file, []byte{0xff, 0xd8})
	for isJPEG && len(rest) >= 4 && rest[0] == 0xff && rest[1] != startOfScan {
		end := 2 + int(binary.BigEndian.Uint16(rest[2:]))
		if end < 4 || end > len(rest) {
			break
		}
		if tiff, ok := bytes.CutPrefix(rest[4:end], []byte("Exif\x00\x00")); ok && rest[1] == app1 {
			return tiffOrientation(tiff)
		}
		rest = rest[end:]
	}
	return upright
}

// tiffOrientation reads the tag from the first directory of a TIFF structure (TIFF 6.0 section 2).
func tiffOrientation(tiff []byte) orientation {
	const tag, entryBytes = 0x0112, 12
	if len(tiff) < 8 {
		return upright
	}
	var order binary.ByteOrder = binary.BigEndian
	if tiff[0] == 'I' {
		order = binary.LittleEndian
	}
	offset := int64(order.Uint32(tiff[4:]))
	if offset+2 > int64(len(tiff)) {
		return upright
	}
	entries := tiff[offset+2:]
	for count := order.Uint16(tiff[offset:]); count > 0 && len(entries) >= entryBytes; count, entries = count-1, entries[entryBytes:] {
		if value := order.Uint16(entries[8:]); order.Uint16(entries) == tag && value >= 1 && value <= 8 {
			return orientation(value)
		}
	}
	return upright
}

func (o orientation) swapsSides() bool { return o >= 5 }

// apply returns m as it is meant to be displayed.
func (o orientation) apply(m *image.RGBA) *image.RGBA {
	width, height := m.Bounds().Dx(), m.Bounds().Dy()
	if o.swapsSides() {
		width, height = height, width
	}
	out := image.NewRGBA(image.Rect(0, 0, width, height))
	for y := range height {
		for x := range width {
			fromX, fromY := x, y
			if o == 2 || o == 3 || o == 6 || o == 7 {
				fromX = width - 1 - x
			}
			if o == 3 || o == 4 || o == 7 || o == 8 {
				fromY = height - 1 - y
			}
			if o.swapsSides() {
				fromX, fromY = fromY, fromX
			}
			out.SetRGBA(x, y, m.RGBAAt(fromX, fromY))
		}
	}
	return out
}
