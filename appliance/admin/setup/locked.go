package setup

import (
	"log/slog"
	"net/http"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/cryptdir"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/appliance/users/layout"
)

// LockedPage returns all that a locked office serves: the reason, and a form whose key goes to unlock. It needs no setup code,
// because a recovery key cannot be guessed. Its status is 503 at every path, so that clients and monitoring retry.
func LockedPage(cfg *config.Config, log *slog.Logger, styles http.Handler, reason func() *apitypes.Error,
	unlock func(key string) error) (http.Handler, error) {
	t, err := parsePages(func(office string) string { return office })
	s := &Wizard{h: part.Host{Config: cfg, Log: log}, t: t}
	show := func(w http.ResponseWriter, r *http.Request, code int, err error) {
		s.render(w, r, code, "locked", &page{Title: i18n.Text("Unlock this office"), Error: err, Body: reason()})
	}

	mux := http.NewServeMux()
	mux.Handle("GET /static/", styles)
	mux.Handle("GET "+layout.Prefix, layout.Static())
	mux.HandleFunc("GET "+Path+"/setup.css", serveStyles)
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) { show(w, r, http.StatusServiceUnavailable, nil) })
	mux.HandleFunc("POST /unlock", func(w http.ResponseWriter, r *http.Request) {
		if err := unlock(r.PostFormValue("key")); err != nil {
			show(w, r, http.StatusBadRequest, err)
			return
		}
		s.render(w, r, http.StatusOK, "locked", &page{Title: i18n.Text("This office is unlocked"), RefreshURL: "/", RefreshSeconds: 10})
	})
	return http.MaxBytesHandler(mux, cryptdir.MaxKeyTextBytes), err
}
