package signatures

import (
	"encoding/base64"
	"errors"
	"net/http"
	"slices"
	"strings"

	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/mailflow/content/sanitize"
)

// Limits of one signature, which goes out with every message.
const (
	maxMarkupBytes = 50 << 10  // of the sanitized HTML, without the images
	maxImageBytes  = 200 << 10 // of all embedded images together
	maxImages      = 10        // embedded or remote
)

var (
	errMarkupTooLarge = errors.New("signature is too long")
	errImagesTooLarge = errors.New("signature images are too large")
	errTooManyImages  = errors.New("signature has too many images")
	errNotAnImage     = errors.New("signature image has an unsupported source or type")
)

// clean sanitizes the HTML of a signature and removes the blank lines around it. It returns "" if nothing
// would be visible. Each image of the result is on a web server or a data: URL of a raster image.
func clean(text string) (string, error) {
	var count, imageBytes, urlBytes int
	hasInvalidImage := false
	fragment := sanitize.Fragment(strings.ToValidUTF8(text, "\uFFFD"), func(src string) string {
		if count++; compose.IsRemoteImage(src) {
			return src
		}
		url, size := embeddedImage(src)
		imageBytes, urlBytes, hasInvalidImage = imageBytes+size, urlBytes+len(url), hasInvalidImage || url == ""
		return url
	})
	switch {
	case hasInvalidImage:
		return "", errNotAnImage
	case count > maxImages:
		return "", errTooManyImages
	case imageBytes > maxImageBytes:
		return "", errImagesTooLarge
	case len(fragment)-urlBytes > maxMarkupBytes:
		return "", errMarkupTooLarge
	case count == 0 && strings.TrimSpace(compose.PlainText(fragment, false)) == "":
		return "", nil
	}
	const blankLine = "<div><br></div>"
	for previous := ""; fragment != previous; {
		previous, fragment = fragment, strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(fragment), blankLine), blankLine)
	}
	return fragment, nil
}

// embeddedImage returns a data: URL (RFC 2397) with the type that its content really has, and the size
// of that content in bytes. It returns "" for anything but the image types that the editor accepts.
func embeddedImage(src string) (url string, size int) {
	header, data, _ := strings.Cut(src, ";base64,")
	content, err := base64.StdEncoding.DecodeString(data)
	mediaType := http.DetectContentType(content)
	isImage := slices.Contains([]string{"image/png", "image/jpeg", "image/gif", "image/webp"}, mediaType)
	if err != nil || !isImage || !strings.HasPrefix(header, "data:") {
		return "", 0
	}
	return "data:" + mediaType + ";base64," + base64.StdEncoding.EncodeToString(content), len(content)
}
