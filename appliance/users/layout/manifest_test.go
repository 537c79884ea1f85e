package layout

import (
	"encoding/json"
	"image/png"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAPhoneFindsTheNameAndTheIconsOfTheCompany(t *testing.T) {
	w := httptest.NewRecorder()
	Manifest(func() string { return `"Novák" & syn` }).ServeHTTP(w, httptest.NewRequest("GET", ManifestPath, nil))
	var m manifest
	if err := json.Unmarshal(w.Body.Bytes(), &m); err != nil || m.Name != `"Novák" & syn` || m.StartURL != "/webmail" || len(m.Icons) < 2 {
		t.Fatalf("%+v, %v", m, err)
	}
	for _, i := range m.Icons {
		w := httptest.NewRecorder()
		Static().ServeHTTP(w, httptest.NewRequest("GET", i.Source, nil))
		p, err := png.DecodeConfig(w.Body)
		if size, _, _ := strings.Cut(i.Sizes, "x"); err != nil || p.Width != p.Height || !strings.Contains(i.Source, size) {
			t.Errorf("%s: %d x %d, %v", i.Source, p.Width, p.Height, err)
		}
	}
}
