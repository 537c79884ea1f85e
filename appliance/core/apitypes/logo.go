package apitypes

// MaxLogoFileBytes is the size limit of an uploaded logo.
const MaxLogoFileBytes = 2 << 20

// ErrLogoTooLarge returns the error for a logo file that is larger than MaxLogoFileBytes.
func ErrLogoTooLarge() error {
	return Errorf(Usage, "logo.size", "The file is larger than 2 MB. Export the logo in a smaller size.")
}

// LogoUpload is a new company logo.
type LogoUpload struct {
	// Content is a PNG, JPEG, GIF or WebP file of at most 2 MiB.
	Content []byte `json:"content"`
}

// Logo describes the company logo.
type Logo struct {
	// IsSet is true if the company has uploaded a logo.
	IsSet bool `json:"set"`
	// Path is the URL path at which every office serves the logo as PNG. It is omitted until the
	// responding office has received the image.
	Path   string `json:"path,omitempty"`
	Width  int    `json:"width,omitempty"`  // in pixels
	Height int    `json:"height,omitempty"` // in pixels
	// Bytes is the size of the PNG image that is served.
	Bytes int `json:"bytes,omitempty"`
	// MissingAt lists the offices that are not known to have the image, because they are unreachable.
	MissingAt []string `json:"missing_at,omitempty"`
}
