package thumbnail

import (
	"bytes"
	"image"
	"image/color"
	"image/jpeg"
	"testing"
)

var blue = color.RGBA{B: 0xff, A: 0xff}

func TestOrientations(t *testing.T) {
	m := image.NewRGBA(image.Rect(0, 0, 3, 2))
	m.SetRGBA(0, 0, blue)
	// Where the first stored pixel is displayed, by the definition of the tag.
	for i, want := range []image.Point{{0, 0}, {2, 0}, {2, 1}, {0, 1}, {0, 0}, {1, 0}, {1, 2}, {0, 2}} {
		if orientation(i+1).apply(m).RGBAAt(want.X, want.Y) != blue {
			t.Errorf("orientation %d does not move the first pixel to %v", i+1, want)
		}
	}
}

func TestJPEGHasLimits(t *testing.T) {
	encode := func(width int) []byte {
		var file bytes.Buffer
		if err := jpeg.Encode(&file, image.NewGray(image.Rect(0, 0, width, 8)), nil); err != nil {
			t.Fatal(err)
		}
		return file.Bytes()
	}

	if JPEG(encode(MaxSourcePixels), 2000) == nil {
		t.Error("the widest image is refused")
	}
	for name, file := range map[string][]byte{
		"too wide":       encode(MaxSourcePixels + 1),
		"damaged":        encode(8)[:300],
		"too many scans": append(encode(8), bytes.Repeat([]byte{0xff, 0xda}, maxScans)...),
	} {
		if JPEG(file, 2000) != nil {
			t.Errorf("%s: accepted", name)
		}
	}
}
