// Package thumbnail reduces untrusted PNG, JPEG, GIF and WebP images, for the company's logo and for contacts' photos on phones.
package thumbnail

import (
	"bytes"
	"image"
	_ "image/gif" // for image.Decode
	"image/jpeg"
	_ "image/png"
	"math"

	"golang.org/x/image/draw"
	_ "golang.org/x/image/webp"
)

const (
	// MaxSourcePixels bounds each side of an image, and with it the memory for decoding.
	MaxSourcePixels = 4096
	// maxScans bounds the passes over a progressive JPEG image, each of which may take only a few bytes of the file.
	maxScans = 100
	// photoPixels is the longer side of a reduced photo.
	photoPixels = 384
)

// Fit returns a part of source, which was decoded from file, upright and reduced to a limit.
func Fit(file []byte, source image.Image, part image.Rectangle, limit image.Point) *image.RGBA {
	o := exifOrientation(file)
	if o.swapsSides() {
		limit = image.Pt(limit.Y, limit.X)
	}

	scale := min(1, float64(limit.X)/float64(part.Dx()), float64(limit.Y)/float64(part.Dy()))
	reduce := func(pixels int) int { return max(int(math.Round(float64(pixels)*scale)), 1) }
	scaled := image.NewRGBA(image.Rect(0, 0, reduce(part.Dx()), reduce(part.Dy())))
	draw.CatmullRom.Scale(scaled, scaled.Bounds(), source, part, draw.Src, nil)
	return o.apply(scaled)
}

// readPhoto returns a reduced image, or nil if the file is damaged or exceeds the limits.
func readPhoto(file []byte) *image.RGBA {
	size, format, err := image.DecodeConfig(bytes.NewReader(file))
	if err != nil || max(size.Width, size.Height) > MaxSourcePixels {
		return nil
	}
	if format == "jpeg" && bytes.Count(file, []byte{0xff, 0xda}) > maxScans {
		return nil
	}

	source, _, err := image.Decode(bytes.NewReader(file))
	if err != nil || source.Bounds().Empty() {
		return nil
	}
	return Fit(file, source, source.Bounds(), image.Pt(photoPixels, photoPixels))
}

// onWhite returns an opaque copy of an image in another size.
func onWhite(m image.Image, size image.Point) *image.RGBA {
	out := image.NewRGBA(image.Rectangle{Max: size})
	draw.Draw(out, out.Bounds(), image.White, image.Point{}, draw.Src)
	draw.BiLinear.Scale(out, out.Bounds(), m, m.Bounds(), draw.Over, nil)
	return out
}

// JPEG returns a copy of at most maxBytes, or nil if the file is damaged or exceeds the limits.
func JPEG(file []byte, maxBytes int) []byte {
	photo := readPhoto(file)
	if photo == nil {
		return nil
	}

	for size := photo.Bounds().Size(); min(size.X, size.Y) > 0; size = size.Mul(2).Div(3) {
		var out bytes.Buffer
		err := jpeg.Encode(&out, onWhite(photo, size), nil)
		if err == nil && out.Len() <= maxBytes {
			return out.Bytes()
		}
	}
	return nil
}

// IsCopy reports whether a file shows the same as an original, apart from reduction and compression.
func IsCopy(file, original []byte) bool {
	const gridPixels = 16
	const tolerance = 16 // of 255, for each color of each cell

	copied := readPhoto(file)
	source := readPhoto(original)
	if copied == nil || source == nil || copied.Bounds().Dx() > source.Bounds().Dx() {
		return false
	}

	grid := image.Pt(gridPixels, gridPixels)
	want := onWhite(source, grid).Pix
	for i, got := range onWhite(copied, grid).Pix {
		if max(got, want[i])-min(got, want[i]) > tolerance {
			return false
		}
	}
	return true
}
