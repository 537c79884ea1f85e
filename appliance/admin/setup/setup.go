// Package setup implements the browser-based setup wizard, which creates a mesh on a new node, joins the node
// to an existing one, or restores a lost office onto it. Access requires the setup code from the machine's console or
// log, and the code is accepted only while the node is not a member of a mesh.
//
// The wizard contains no setup logic of its own. It collects input for the node's operations, shows
// their progress, and ends with a list of the remaining tasks. It works without JavaScript.
package setup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"embed"
	"errors"
	"html/template"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"posthouse/appliance/admin/protect"
	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/hostname"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/officerole"
	"posthouse/appliance/core/part"
	"posthouse/appliance/users/layout"
	"posthouse/mesh"
)

//go:embed pages
var pages embed.FS

// Path is the URL path of the wizard's first page.
const Path = "/setup"

// Node is the set of node operations that the wizard calls.
type Node interface {
	// Init creates a new mesh with this node as its first office (see api.Init).
	Init(context.Context, apitypes.InitRequest) (apitypes.InitResult, error)
	// ProbeJoinAddress returns the address and verification code of the node that responds at a
	// join address, without joining (see api.ProbeJoinAddress).
	ProbeJoinAddress(context.Context, string) (apitypes.JoinEndpoint, error)
	// SuggestJoin returns the office that the local network's DNS suggests (see api.SuggestJoin).
	SuggestJoin(context.Context) (apitypes.JoinSuggestion, error)
	// Join starts joining this node to an existing mesh (see api.Join).
	Join(context.Context, apitypes.JoinRequest) error
}

// Deps holds the dependencies of a Wizard.
type Deps struct {
	// Node performs the setup operations that the wizard requests.
	Node Node
	// Restores restores an office from its backup.
	Restores Restores
	// Status returns the state of this node, including the progress of a join (see api.Status).
	Status func(context.Context) (apitypes.Status, error)
	// IsMember reports whether the node has been set up, that is, whether it has created or joined
	// a mesh (the network of a company's offices).
	IsMember func() bool
	// SaveHost stores the host name for the next start.
	SaveHost func(host string) error
	// Restart restarts the node. The next Wizard must inherit the Access.
	Restart func(*Access)
	// SourceAddr returns the address of this machine on its default route.
	SourceAddr func() (netip.Addr, error)
	HTTPSPort  int
	// CancelJoin stops the attempts to join a mesh.
	CancelJoin func() error
	// DNSRecords returns the DNS records that the company must publish.
	DNSRecords func(context.Context) ([]apitypes.DNSRecord, error)
}

// Wizard serves the setup pages. Create one with New.
type Wizard struct {
	// Access restricts the wizard to browsers that have submitted the setup code.
	Access *Access

	h part.Host
	d Deps
	t layout.Templates
}

// founded describes a new mesh for the last page.
type founded struct {
	apitypes.InitResult
	MailboxPassword string // password of the first mailbox
	at              time.Time
	sheet           atomic.Pointer[protect.KeySheet]
}

// newFounded moves the backup key from the result to the sheet, which is dropped with the last page: no office may keep that key.
func newFounded(l *i18n.Language, result apitypes.InitResult, mailboxPassword string) *founded {
	x := &founded{InitResult: result, MailboxPassword: mailboxPassword, at: time.Now()}
	x.BackupKey = ""
	x.sheet.Store(protect.NewKeySheet(l, result.Domain, apitypes.Backup{Key: result.BackupKey, Fingerprint: result.Fingerprint}, x.at))
	time.AfterFunc(lastPage, func() { x.sheet.Store(nil) })
	return x
}

// KeySheet returns the sheet of the backup key, or nil once the last page has expired.
func (x *founded) KeySheet() *protect.KeySheet { return x.sheet.Load() }

// lastPage limits how long the last page can be reloaded, because it shows a password and the backup key.
const lastPage = time.Hour

// New parses the page templates and returns a Wizard.
func New(h part.Host, d Deps) (*Wizard, error) {
	access, err := newAccess(h.Env.Random)
	if err != nil {
		return nil, err
	}
	t, err := parsePages(func(office string) string { return h.Company.State().OfficeDisplayName(office) })
	if err != nil {
		return nil, err
	}
	return &Wizard{Access: access, h: h, d: d, t: t}, nil
}

func parsePages(displayName func(office string) string) (layout.Templates, error) {
	return layout.NewTemplates(pages, func(l *i18n.Language) (*template.Template, error) {
		return template.New("").Funcs(l.WithOfficeNames(displayName).Funcs()).ParseFS(pages, "pages/*.html")
	})
}

func serveStyles(w http.ResponseWriter, r *http.Request) {
	http.ServeFileFS(w, r, pages, "pages/setup.css")
}

// RedirectToSetup wraps h so that requests for / and /login are redirected to the wizard while the
// node is not a member of a mesh.
func (s *Wizard) RedirectToSetup(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if (r.URL.Path == "/" || r.URL.Path == "/login") && !s.d.IsMember() {
			http.Redirect(w, r, Path, http.StatusSeeOther)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// NodeName returns the name that identifies this office in commands and to other offices.
func (p *page) NodeName() string {
	name, _, _ := strings.Cut(p.Host, ".")
	return strings.ToLower(name)
}

// page is what each template gets.
type page struct {
	Title          i18n.Text
	Error          error
	RefreshURL     string // loaded automatically after RefreshSeconds
	RefreshSeconds int
	Host           string
	IsHostFixed    bool // the configuration file sets the host name
	Form           map[string]string
	Body           any

	Languages []*i18n.Language // languages that the page offers
}

// Handler returns the handler for Path and the paths below it.
func (s *Wizard) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+Path+"/setup.css", serveStyles)
	mux.HandleFunc("POST "+Path+"/code", s.code)
	mux.HandleFunc("GET "+Path, s.inside(s.start))
	mux.HandleFunc("POST "+Path+"/host", s.inside(s.host))
	mux.HandleFunc("GET "+Path+"/found", s.inside(func(w http.ResponseWriter, r *http.Request) { s.foundForm(w, r, nil) }))
	mux.HandleFunc("POST "+Path+"/found", s.inside(s.create))
	mux.HandleFunc("GET "+Path+"/join", s.inside(func(w http.ResponseWriter, r *http.Request) { s.joinForm(w, r, nil) }))
	mux.HandleFunc("POST "+Path+"/join", s.inside(s.look))
	mux.HandleFunc("POST "+Path+"/enter", s.inside(s.join))
	mux.HandleFunc("POST "+Path+"/rename", s.inside(s.rename))
	mux.HandleFunc("POST "+Path+"/again", s.inside(s.again))
	mux.HandleFunc("GET "+Path+"/progress", s.known(s.progress))
	mux.HandleFunc("GET "+Path+"/done", s.known(s.done))
	s.routeRestore(mux)
	guard := http.NewCrossOriginProtection()
	return guard.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, 16<<10)
		mux.ServeHTTP(w, r)
	}))
}

// known admits browsers that have submitted the code.
func (s *Wizard) known(f http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch {
		case s.Access.has(r):
			f(w, r)
		case s.d.IsMember():
			http.Redirect(w, r, "/", http.StatusSeeOther)
		default:
			s.render(w, r, http.StatusOK, "code", &page{Title: i18n.Text("Set up this office")})
		}
	}
}

// inside is like known, for steps that are possible only before the node belongs to a mesh.
func (s *Wizard) inside(f http.HandlerFunc) http.HandlerFunc {
	return s.known(func(w http.ResponseWriter, r *http.Request) {
		if s.d.IsMember() {
			http.Redirect(w, r, Path+"/done", http.StatusSeeOther)
			return
		}
		if r.Method == http.MethodGet && s.h.Lifecycle.CheckReady() != nil {
			s.render(w, r, http.StatusOK, "wait", &page{Title: i18n.Text("Posthouse is starting"), Host: s.h.Config.Host, RefreshURL: r.URL.Path,
				RefreshSeconds: 2})
			return
		}
		isCanceling := r.URL.Path == restorePath+"/await"
		if s.d.Restores.State().Running && !isCanceling {
			http.Redirect(w, r, restoreProgressPath, http.StatusSeeOther)
			return
		}
		f(w, r)
	})
}

func (s *Wizard) code(w http.ResponseWriter, r *http.Request) {
	if !s.d.IsMember() && !s.Access.enter(w, r.PostFormValue("code")) {
		s.h.Log.Warn("incorrect setup code", "from", r.RemoteAddr)
		s.render(w, r, http.StatusUnauthorized, "code",
			&page{Title: i18n.Text("Set up this office"), Error: said(i18n.Text("Incorrect setup code."))})
		return
	}
	http.Redirect(w, r, Path, http.StatusSeeOther)
}

func (s *Wizard) start(w http.ResponseWriter, r *http.Request) {
	if st, err := s.d.Status(r.Context()); err == nil && st.State == "joining" {
		http.Redirect(w, r, Path+"/progress", http.StatusSeeOther)
		return
	}
	host := s.h.Config.Host
	if !s.h.Config.HasExplicitHost() && !hostname.IsValid(host) {
		host = "" // other machines cannot resolve an unqualified name
	}
	s.render(w, r, http.StatusOK, "start", &page{Title: i18n.Text("Set up this office"), Host: host})
}

// host saves the machine's name and continues, after a restart if the name has changed.
func (s *Wizard) host(w http.ResponseWriter, r *http.Request) {
	next := Path + "/found"
	if r.PostFormValue("way") == "join" {
		next = Path + "/join"
	}
	host := strings.ToLower(strings.Trim(r.PostFormValue("host"), " ."))
	if s.h.Config.HasExplicitHost() || strings.EqualFold(host, s.h.Config.Host) && hostname.IsValid(host) {
		http.Redirect(w, r, next, http.StatusSeeOther)
		return
	}
	if !strings.Contains(host, ".") {
		s.render(w, r, http.StatusBadRequest, "start",
			&page{Title: i18n.Text("Set up this office"), Host: host,
				Error: said(i18n.Text("Enter this server's fully qualified host name, such as hq.company.com."))})
		return
	}
	if err := s.setHost(host); err != nil {
		s.render(w, r, http.StatusBadRequest, "start", &page{Title: i18n.Text("Set up this office"), Host: host, Error: err})
		return
	}
	s.render(w, r, http.StatusOK, "wait", &page{Title: i18n.Text("Posthouse is restarting"), Host: host, RefreshURL: next, RefreshSeconds: 4})
}

func (s *Wizard) foundForm(w http.ResponseWriter, r *http.Request, err error) {
	f := form(r, "domain", "client", "admin", "full-name", "zone", "shown")
	if r.Method == http.MethodGet {
		if zone := layout.TimeZone(r, nil); zone != nil { // that of the browser
			f["zone"] = zone.String()
		}
		_, f["domain"], _ = strings.Cut(s.h.Config.Host, ".")
	}
	s.render(w, r, status(err), "found", &page{Title: i18n.Text("First office"), Host: s.h.Config.Host, Form: f, Error: err,
		Body: s.originOf(r)})
}

// create founds the mesh.
func (s *Wizard) create(w http.ResponseWriter, r *http.Request) {
	f := form(r, "domain", "client", "admin", "full-name", "zone", "shown")
	password := r.PostFormValue("password")
	if password != r.PostFormValue("again") {
		s.foundForm(w, r, said(i18n.Text("The passwords do not match.")))
		return
	}
	if err := s.checkSharedName(r, f["client"], f["domain"]); err != nil {
		s.foundForm(w, r, err)
		return
	}
	from, ok := s.originOf(r).setting()
	if !ok {
		s.foundForm(w, r, said(i18n.Text("Choose where administrators can sign in from, so that you are not locked out.")))
		return
	}
	// Never the administrator's password, because mail clients and phones would store it.
	mailbox := strings.ToLower(rand.Text())
	mailbox = mailbox[:4] + "-" + mailbox[4:8] + "-" + mailbox[8:12] + "-" + mailbox[12:16]
	got, err := s.d.Node.Init(r.Context(), apitypes.InitRequest{Domain: f["domain"], ClientName: f["client"], AdminName: f["admin"],
		AdminPassword: password, MailPassword: mailbox, TimeZone: f["zone"], AdminsFrom: from,
		Language: i18n.FromRequest(r).Code, DisplayName: f["shown"], AdminFullName: f["full-name"], CreatesBackupKey: true})
	if err != nil {
		s.foundForm(w, r, err)
		return
	}
	s.Access.found.Store(newFounded(i18n.FromRequest(r), got, mailbox))
	http.Redirect(w, r, Path+"/done", http.StatusSeeOther)
}

// checkSharedName refuses a name for mail clients that is this server's own host name. api.Init accepts that, for existing scripts.
func (s *Wizard) checkSharedName(r *http.Request, name, domain string) error {
	host, _ := hostname.Complete(s.h.Config.Host, domain) // Init reports an invalid name
	if host == "" || mesh.DomainKey(host) != mesh.DomainKey(cmp.Or(name, "mail."+domain)) {
		return nil
	}

	l := i18n.FromRequest(r)
	remedy := l.T("Go back and choose another host name, such as hq.%s, or enter another name for mail clients.", domain)
	if s.h.Config.HasExplicitHost() {
		remedy = l.T("Enter another name for mail clients, or change the host name in the configuration file.")
	}
	return said(l.T("%s cannot be both this server's host name and the name that all offices share for mail clients.", host) + " " + remedy)
}

func (s *Wizard) joinForm(w http.ResponseWriter, r *http.Request, err error) {
	f := form(r, "at", "shown", "encrypt")
	var suggestion apitypes.JoinSuggestion
	if r.Method == http.MethodGet {
		suggestion, err = s.d.Node.SuggestJoin(r.Context())
		f["at"] = suggestion.Target
	}
	s.render(w, r, status(err), "join", &page{Title: i18n.Text("Join existing offices"), Host: s.h.Config.Host, Form: f, Error: err,
		Body: suggestion})
}

// look probes the node at an address and offers the ways to join it. A pasted join command has both the address and the token,
// so it skips that step.
func (s *Wizard) look(w http.ResponseWriter, r *http.Request) {
	f := form(r, "at", "shown", "encrypt")
	if token, at := join.ParseCommand(f["at"]); join.IsToken(token) {
		s.enter(w, r, apitypes.JoinRequest{Target: token, At: at, DisplayName: f["shown"]}, s.joinForm)
		return
	}
	s.doors(w, r, nil)
}

func (s *Wizard) doors(w http.ResponseWriter, r *http.Request, wrong error) {
	f := form(r, "at", "admin", "code", "shown", "encrypt")
	if f["at"] == "" {
		s.joinForm(w, r, said(i18n.Text("Enter the host name of an existing office.")))
		return
	}
	d, err := s.d.Node.ProbeJoinAddress(r.Context(), f["at"])
	if err != nil {
		s.joinForm(w, r, err)
		return
	}
	s.render(w, r, status(wrong), "doors",
		&page{Title: i18n.FromRequest(r).T("Join %s", f["at"]), Host: s.h.Config.Host, Form: f, Error: wrong, Body: d})
}

// join starts joining with one of the three methods.
func (s *Wizard) join(w http.ResponseWriter, r *http.Request) {
	f := form(r, "at", "token", "admin", "code", "way", "shown")
	q := apitypes.JoinRequest{Target: f["at"]}
	switch f["way"] {
	case "token":
		token, _ := join.ParseCommand(f["token"])
		if !join.IsToken(token) {
			s.doors(w, r, said(i18n.Text("Enter a token that starts with “PH1-”.")))
			return
		}
		q = apitypes.JoinRequest{Target: token, At: f["at"]}
	case "password":
		q.Admin, q.Password, q.Code = f["admin"], r.PostFormValue("password"), f["code"]
	}
	q.DisplayName = f["shown"]
	s.enter(w, r, q, s.doors)
}

func (s *Wizard) enter(w http.ResponseWriter, r *http.Request, q apitypes.JoinRequest,
	back func(http.ResponseWriter, *http.Request, error)) {
	if r.PostFormValue("encrypt") != "" || join.HasEncryptFlag(r.PostFormValue("at")+" "+r.PostFormValue("token")) {
		q.Encrypt = new(true)
	}
	if err := s.d.Node.Join(r.Context(), q); err != nil {
		back(w, r, err)
		return
	}
	http.Redirect(w, r, Path+"/progress", http.StatusSeeOther)
}

// again cancels a join, so that another method or address can be tried.
func (s *Wizard) again(w http.ResponseWriter, r *http.Request) {
	if err := s.d.CancelJoin(); err != nil {
		s.render(w, r, status(err), "start", &page{Title: i18n.Text("Set up this office"), Host: s.h.Config.Host, Error: err})
		return
	}
	http.Redirect(w, r, Path, http.StatusSeeOther)
}

// progress shows the steps of a join until it is complete.
func (s *Wizard) progress(w http.ResponseWriter, r *http.Request) { s.renderProgress(w, r, nil) }

func (s *Wizard) renderProgress(w http.ResponseWriter, r *http.Request, wrong error) {
	st, err := s.d.Status(r.Context())
	if err != nil {
		s.render(w, r, status(err), "wait", &page{Title: i18n.Text("Joining"), Error: err, RefreshURL: Path + "/progress", RefreshSeconds: 3})
		return
	}
	self, isAdmitted := officerole.Self(st)
	if isAdmitted && !self.IsUnverified && s.d.IsMember() {
		http.Redirect(w, r, Path+"/done", http.StatusSeeOther)
		return
	}
	var b struct {
		Steps     []string
		Condition *alerts.Condition
		NeedsName bool
		Code      string // for an administrator to confirm
	}
	b.Code = cmp.Or(self.ComparisonCode, cmp.Or(st.JoinAnswer, &apitypes.JoinAnswer{}).Code)
	for _, c := range st.Conditions {
		if c.Subject == "join" || c.Name == alerts.OfficeUnverified {
			b.Condition = &c
			b.NeedsName = c.Name == join.CodeNameTaken || c.Name == join.CodeInvalidHost
		}
	}
	for _, l := range st.JoinProgress {
		// it stands above the steps
		if b.Condition == nil || !strings.HasSuffix(strings.TrimSpace(b.Condition.Text+" "+b.Condition.NextStep), l) {
			b.Steps = append(b.Steps, l)
		}
	}
	p := &page{Title: i18n.Text("Joining"), Host: s.h.Config.Host, Body: b, RefreshURL: Path + "/progress", RefreshSeconds: 2}
	if b.Code != "" {
		p.RefreshSeconds = 5 // long enough to copy the code
	}
	if st.State == "fresh" || b.NeedsName { // the join needs the administrator, and a refresh would clear the field
		p.RefreshURL = ""
	}
	p.Error = wrong
	s.render(w, r, status(wrong), "progress", p)
}

// done shows the remaining steps. The setup ends when this page expires.
func (s *Wizard) done(w http.ResponseWriter, r *http.Request) {
	if !s.d.IsMember() {
		http.Redirect(w, r, Path, http.StatusSeeOther)
		return
	}
	if begun := s.Access.restore.Load(); begun != nil && !begun.finishedAt.IsZero() {
		s.restored(w, r)
		return
	}
	st, err := s.d.Status(r.Context())
	if err != nil {
		s.render(w, r, status(err), "wait", &page{Title: i18n.Text("Setup"), Error: err, RefreshURL: Path + "/done", RefreshSeconds: 3})
		return
	}
	x := s.Access.found.Load()
	if x != nil && time.Since(x.at) > lastPage {
		s.Access.end()
		http.Redirect(w, r, "/", http.StatusSeeOther)
		return
	}

	self, isAdmitted := officerole.Self(st)
	if x == nil && (!isAdmitted || self.IsUnverified) {
		http.Redirect(w, r, Path+"/progress", http.StatusSeeOther)
		return
	}

	consoleHost := ""
	if x == nil && !self.Candidate {
		consoleHost = officerole.ConsoleHost(st)
	}
	records, err := s.d.DNSRecords(r.Context())
	if err != nil {
		s.h.Log.Warn("cannot list DNS records for the final setup page", "err", err)
	}
	s.render(w, r, http.StatusOK, "done", &page{Title: i18n.Text("This office is ready"), Host: s.h.Config.Host, Body: struct {
		Status  apitypes.Status
		NewMesh *founded
		DNS     []apitypes.DNSGroup
		// ConsoleHost is where administrators sign in, or "" if they can do so here.
		ConsoleHost string
	}{st, x, apitypes.GroupDNSRecords(records), consoleHost}})
}

func form(r *http.Request, names ...string) map[string]string {
	f := map[string]string{}
	for _, k := range names {
		f[k] = strings.TrimSpace(r.PostFormValue(k))
	}
	return f
}

func status(err error) int {
	var e *apitypes.Error
	switch {
	case err == nil:
		return http.StatusOK
	case errors.As(err, &e):
		return e.Kind.HTTPStatus()
	}
	return http.StatusBadRequest
}

func (s *Wizard) render(w http.ResponseWriter, r *http.Request, code int, name string, p *page) {
	p.IsHostFixed = s.h.Config.HasExplicitHost()
	if r.Method == http.MethodGet {
		p.Languages = i18n.All
	}
	var e *apitypes.Error
	if p.Error != nil && !errors.As(p.Error, &e) && code >= http.StatusInternalServerError {
		s.h.Log.Error("setup failed", "err", p.Error)
	}
	var b bytes.Buffer
	if err := s.t.Execute(&b, i18n.FromRequest(r), name+".html", p); err != nil {
		s.h.Log.Error("render page", "page", name, "err", err)
		http.Error(w, "The page could not be displayed.", http.StatusInternalServerError)
		return
	}
	i18n.SaveSelection(w, r)
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(code)
	w.Write(b.Bytes())
}

// said is an error whose text consists of complete sentences for display on a page.
type said string

// Error returns the text to display on the setup page.
func (s said) Error() string { return string(s) }
