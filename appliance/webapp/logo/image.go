package logo

import (
	"bytes"
	"errors"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/png"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/webapp/thumbnail"
)

const (
	// maxHeightPixels is twice the height on the sign-in page, for dense screens.
	maxHeightPixels = 128
	// maxAspect is the greatest ratio of width to height. Pages set only the height.
	maxAspect = 4
	// maxStoredBytes is within publish.MaxData. Even noise fits, because an opaque pixel takes three bytes.
	maxStoredBytes = 250 << 10
)

// The colors of a card in the light and the dark theme; see admin/ui/static/style.css.
var (
	lightBackground = color.RGBA{0xff, 0xff, 0xff, 0xff}
	darkBackground  = color.RGBA{0x18, 0x1f, 0x27, 0xff}
)

// normalize converts an uploaded file to a small opaque PNG. Only pixels survive, so the result has no metadata, animation or
// active content. Its error is an *apitypes.Error unless encoding fails.
func normalize(file []byte) ([]byte, error) {
	source, err := decode(file)
	if err != nil {
		return nil, err
	}
	visible, isOpaque := visibleBounds(source)
	if visible.Empty() {
		return nil, apitypes.Errorf(apitypes.Usage, "logo.empty", "The image is completely transparent. Choose another file.")
	}
	scaled := thumbnail.Fit(file, source, visible, image.Pt(maxAspect*maxHeightPixels, maxHeightPixels))
	var out bytes.Buffer
	encoder := png.Encoder{CompressionLevel: png.BestCompression}
	if err := encoder.Encode(&out, flatten(scaled, isOpaque)); err != nil {
		return nil, fmt.Errorf("encode logo: %w", err)
	}
	if out.Len() > maxStoredBytes {
		return nil, fmt.Errorf("encode logo: the result has %d bytes", out.Len())
	}
	return out.Bytes(), nil
}

func decode(file []byte) (image.Image, error) {
	if len(file) > apitypes.MaxLogoFileBytes {
		return nil, apitypes.ErrLogoTooLarge()
	}
	var source image.Image
	size, _, err := image.DecodeConfig(bytes.NewReader(file))
	switch {
	case errors.Is(err, image.ErrFormat) && bytes.Contains(bytes.ToLower(file[:min(len(file), 4096)]), []byte("<svg")):
		return nil, apitypes.Errorf(apitypes.Usage, "logo.svg",
			"SVG files are not accepted, because they can contain scripts. Export the logo as a PNG file.")
	case errors.Is(err, image.ErrFormat):
		return nil, apitypes.Errorf(apitypes.Usage, "logo.format",
			"The file is not a PNG, JPEG, GIF or WebP image. Export the logo as a PNG file.")
	case err == nil && max(size.Width, size.Height) > thumbnail.MaxSourcePixels:
		return nil, apitypes.Errorf(apitypes.Usage, "logo.pixels", "The image is %d × %d pixels. Reduce it to at most %d pixels per side.",
			size.Width, size.Height, thumbnail.MaxSourcePixels)
	case err == nil:
		source, _, err = image.Decode(bytes.NewReader(file))
	}
	if err != nil {
		return nil, apitypes.Errorf(apitypes.Usage, "logo.damaged",
			"The image is damaged or of an unsupported kind, such as an animated WebP file. Export the logo as a PNG file.")
	}
	return source, nil
}

// visibleBounds returns the image's bounds without transparent margins, and whether it has no transparency at all.
func visibleBounds(m image.Image) (visible image.Rectangle, isOpaque bool) {
	bounds := m.Bounds()
	if known, ok := m.(interface{ Opaque() bool }); ok && known.Opaque() {
		return bounds, true
	}
	isOpaque = true
	for y := bounds.Min.Y; y < bounds.Max.Y; y++ {
		for x := bounds.Min.X; x < bounds.Max.X; x++ {
			_, _, _, alpha := m.At(x, y).RGBA()
			if isOpaque = isOpaque && alpha == 0xffff; alpha > 0 {
				visible = visible.Union(image.Rect(x, y, x+1, y+1))
			}
		}
	}
	return visible, isOpaque
}

// flatten centers a logo on a background of at most maxAspect. A logo with transparency also gets a margin, and the
// card color of the theme in which it is readable: the background is invisible in that theme, and a plate in the other.
func flatten(m *image.RGBA, isOpaque bool) *image.RGBA {
	size, background, margin := m.Bounds().Size(), m.RGBAAt(0, 0), 0
	if !isOpaque {
		background, margin = readableBackground(m), max(size.Y, size.X/maxAspect)/12
	}
	width := size.X + 2*margin
	out := image.NewRGBA(image.Rect(0, 0, width, max(size.Y+2*margin, (width+maxAspect-1)/maxAspect)))
	draw.Draw(out, out.Bounds(), image.NewUniform(background), image.Point{}, draw.Src)
	draw.Draw(out, m.Bounds().Add(out.Bounds().Size().Sub(size).Div(2)), m, image.Point{}, draw.Over)
	return out
}

// readableBackground returns the light background, unless more of the logo's outline would vanish on it than on the dark
// one. Only the outline touches the background: white letters on a blue shape are readable on both.
func readableBackground(m *image.RGBA) color.RGBA {
	const lightLuma, darkLuma = 200, 90
	isInk := func(x, y int) bool { return m.RGBAAt(x, y).A >= 0x40 } // false outside the bounds
	var light, dark int
	for y := range m.Bounds().Dy() {
		for x := range m.Bounds().Dx() {
			if !isInk(x, y) || isInk(x-1, y) && isInk(x+1, y) && isInk(x, y-1) && isInk(x, y+1) {
				continue
			}
			c := m.RGBAAt(x, y)
			switch luma := (299*int(c.R) + 587*int(c.G) + 114*int(c.B)) * 255 / 1000 / int(c.A); { // ITU-R BT.601
			case luma > lightLuma:
				light++
			case luma < darkLuma:
				dark++
			}
		}
	}
	if light > dark {
		return darkBackground
	}
	return lightBackground
}
