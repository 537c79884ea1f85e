package logo

import (
	"bytes"
	"encoding/base64"
	"errors"
	"image"
	"image/color"
	"image/draw"
	"image/gif"
	"image/jpeg"
	"image/png"
	"math/rand/v2"
	"slices"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/webapp/thumbnail"
)

var blue = color.RGBA{0x1b, 0x5f, 0xb8, 0xff}

// drawing returns a transparent image with nested rectangles, the first of which has a margin of inset pixels.
func drawing(width, height, inset int, colors ...color.Color) *image.RGBA {
	m := image.NewRGBA(image.Rect(0, 0, width, height))
	for i, c := range colors {
		draw.Draw(m, m.Bounds().Inset(inset+4*i), image.NewUniform(c), image.Point{}, draw.Src)
	}
	return m
}

func encode(m image.Image, format string) []byte {
	var b bytes.Buffer // encoding into a buffer cannot fail
	switch format {
	case "png":
		png.Encode(&b, m)
	case "gif":
		gif.Encode(&b, m, nil)
	case "jpeg":
		jpeg.Encode(&b, m, nil)
	}
	return b.Bytes()
}

func withOrientation(file []byte, o byte) []byte {
	exif := []byte("\xff\xe1\x00\x22Exif\x00\x00MM\x00\x2a\x00\x00\x00\x08\x00\x01\x01\x12\x00\x03\x00\x00\x00\x01\x00")
	return slices.Concat(file[:2], exif, []byte{o, 0, 0, 0, 0, 0, 0}, file[2:])
}

// onePixelWebP is a gray pixel.
func onePixelWebP() []byte {
	file, _ := base64.StdEncoding.DecodeString("UklGRiIAAABXRUJQVlA4IBYAAAAwAQCdASoBAAEADsD+JaQAA3AAAAAA")
	return file
}

func normalized(t *testing.T, file []byte) *image.RGBA {
	t.Helper()
	out, err := normalize(file)
	if err != nil {
		t.Fatal(err)
	}
	m, err := png.Decode(bytes.NewReader(out))
	if err != nil {
		t.Fatal(err)
	}
	return m.(*image.RGBA) // only an opaque PNG decodes to this type
}

func TestSizes(t *testing.T) {
	noise, random := drawing(512, 128, 0, blue), rand.New(rand.NewPCG(1, 2))
	for i := range noise.Pix {
		if i%4 != 3 {
			noise.Pix[i] = byte(random.Uint32())
		}
	}
	for name, c := range map[string]struct {
		file []byte
		want image.Point
	}{
		"small PNG":           {encode(drawing(60, 30, 0, blue), "png"), image.Pt(60, 30)},
		"large JPEG":          {encode(drawing(600, 300, 0, blue), "jpeg"), image.Pt(256, 128)},
		"rotated JPEG":        {withOrientation(encode(drawing(600, 300, 0, blue), "jpeg"), 6), image.Pt(64, 128)},
		"GIF":                 {encode(drawing(60, 30, 0, blue), "gif"), image.Pt(60, 30)},
		"WebP":                {onePixelWebP(), image.Pt(1, 1)},
		"banner":              {encode(drawing(2048, 16, 0, blue), "png"), image.Pt(512, 128)},
		"transparent margins": {encode(drawing(320, 260, 100, blue), "png"), image.Pt(130, 70)},
		"noise":               {encode(noise, "png"), image.Pt(512, 128)},
	} {
		if got := normalized(t, c.file).Bounds().Size(); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestBackgroundContrastsWithTheOutline(t *testing.T) {
	for name, c := range map[string]struct {
		colors []color.Color
		want   color.RGBA
	}{
		"black":         {[]color.Color{color.Black}, lightBackground},
		"white":         {[]color.Color{color.White}, darkBackground},
		"white on blue": {[]color.Color{blue, color.White}, lightBackground},
	} {
		if got := normalized(t, encode(drawing(200, 100, 10, c.colors...), "png")).RGBAAt(0, 0); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestRefusals(t *testing.T) {
	valid := encode(drawing(60, 30, 0, blue), "png")
	for code, file := range map[string][]byte{
		"logo.svg":     []byte(`<?xml version="1.0"?><svg xmlns="http://www.w3.org/2000/svg"><script>alert(1)</script></svg>`),
		"logo.format":  []byte("%PDF-1.7"),
		"logo.damaged": valid[:len(valid)/2],
		"logo.size":    slices.Concat(valid, make([]byte, apitypes.MaxLogoFileBytes)),
		"logo.pixels":  []byte("GIF89a\xff\xff\xff\xff\x00\x00\x00"),
		"logo.empty":   encode(drawing(60, 30, 0), "png"),
	} {
		_, err := normalize(file)
		if refusal, ok := errors.AsType[*apitypes.Error](err); !ok || refusal.Code != code {
			t.Errorf("got %v, want %s", err, code)
		}
	}
}

// TestStoredNames pins the names under which offices of all versions look for the logo.
func TestStoredNames(t *testing.T) {
	const want = "logo/ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
	if got := pieceName(hashOf([]byte("abc"))); got != want || settingKey.Name != "logo" {
		t.Errorf("got the piece %q and the setting %q", got, settingKey.Name)
	}
}

func FuzzNormalize(f *testing.F) {
	m := drawing(20, 12, 2, blue)
	for _, seed := range [][]byte{encode(m, "png"), encode(m, "gif"), withOrientation(encode(m, "jpeg"), 8), onePixelWebP(), nil} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		thumbnail.Fit(file, m, m.Bounds(), image.Pt(1, 1)) // reads the orientation of a damaged file too
		out, err := normalize(file)
		if _, isRefusal := errors.AsType[*apitypes.Error](err); isRefusal {
			return
		}
		if size, decodeErr := png.DecodeConfig(bytes.NewReader(out)); err != nil || decodeErr != nil || size.Width > maxAspect*size.Height {
			t.Errorf("got %+v, %v, %v", size, err, decodeErr)
		}
	})
}
