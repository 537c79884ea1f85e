package layout

import (
	"cmp"
	"encoding/json"
	"net/http"
)

// ManifestPath is the URL path of the web app manifest, which browsers use to add the webmail to a
// phone's home screen.
const ManifestPath = Prefix + "manifest.json"

// manifestIcon is one of the images of a manifest.
type manifestIcon struct {
	Source  string `json:"src"`
	Sizes   string `json:"sizes"`
	Type    string `json:"type"`
	Purpose string `json:"purpose"` // "maskable" icons may be cropped to a circle
}

// manifest is a web app manifest (https://www.w3.org/TR/appmanifest/).
type manifest struct {
	ID              string         `json:"id"`
	Name            string         `json:"name"`
	ShortName       string         `json:"short_name"`
	StartURL        string         `json:"start_url"`
	Scope           string         `json:"scope"`
	Display         string         `json:"display"`
	ThemeColor      string         `json:"theme_color"`
	BackgroundColor string         `json:"background_color"`
	Icons           []manifestIcon `json:"icons"`
}

// Manifest returns a handler for the web app manifest. The app is named after the company and opens
// on the Mail page.
func Manifest(company func() string) http.Handler {
	var icons []manifestIcon
	for _, size := range []string{"192", "512"} {
		for _, purpose := range []string{"any", "maskable"} {
			icons = append(icons, manifestIcon{Prefix + "icon-" + size + ".png", size + "x" + size, "image/png", purpose})
		}
	}
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		name := cmp.Or(company(), "Posthouse")
		b, err := json.Marshal(manifest{ID: "/webmail", Name: name, ShortName: name, StartURL: "/webmail", Scope: "/", Display: "standalone",
			ThemeColor: "#ffffff", BackgroundColor: "#f5f7f9", Icons: icons})
		if err != nil {
			http.Error(w, "The manifest could not be generated.", http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "application/manifest+json")
		w.Header().Set("Cache-Control", "max-age=3600")
		w.Write(b)
	})
}
