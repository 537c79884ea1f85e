package ui

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

func (s *Server) routeExpected(mux router) {
	s.routeActions(mux, map[string]action{"office-expect": s.expectOffices, "office-verify": s.verifyOffice,
		"office-withdraw": simple(s, addOfficePath, api.WithdrawAnnouncement)})
	mux.HandleFunc("POST /act/office-files", s.downloadSetupFile)
}

// expectOffices announces the office in the form's fields, or those in its list.
func (s *Server) expectOffices(ctx context.Context, r *http.Request) (done, error) {
	days, _ := strconv.Atoi(r.PostFormValue("days")) // 0 means the default
	request := apitypes.ExpectRequest{List: []byte(r.PostFormValue("list")), Hours: days * 24, SkipCodeCheck: r.PostFormValue("waive") != ""}
	request.Encrypt = r.PostFormValue("encrypt") != ""
	office := apitypes.Announcement{Name: r.PostFormValue("name"), From: r.PostFormValue("from"), Host: r.PostFormValue("host"),
		DisplayName: r.PostFormValue("shown")}
	if office != (apitypes.Announcement{}) {
		request.Offices = append(request.Offices, office)
	}

	d := done{Back: addOfficePath}
	status, err := api.Status.Call(ctx, s.node)
	if err != nil {
		return d, err
	}

	announced, err := api.ExpectOffices.Call(ctx, s.node, request)
	if err != nil {
		return d, err
	}
	d.Message = describeAnnounced(i18n.FromContext(ctx), announced, status.Host)
	d.Warning = apitypes.ListWarning(announced)
	return d, nil
}

// describeAnnounced returns the result of an announcement and the next steps. The offices join through host.
func describeAnnounced(l *i18n.Language, offices []apitypes.ExpectedOffice, host string) string {
	var names []string
	var needsCode, needsApproval bool
	for _, office := range offices {
		names = append(names, office.Name)
		if office.From == "" {
			needsApproval = true
		} else if !office.SkipCodeCheck {
			needsCode = true
		}
	}

	text := l.T("Announced %s. Next, install Posthouse there and enter this name: %s.", strings.Join(names, ", "), host)
	if needsCode {
		text += " " + l.T("Then compare the code on this page.")
	}
	if needsApproval {
		text += " " + l.T("An office without an address needs a setup file or your approval on this page.")
	}
	return text
}

func (s *Server) verifyOffice(ctx context.Context, r *http.Request) (done, error) {
	request := apitypes.OfficeVerification{Name: r.PostFormValue("name"), Code: r.PostFormValue("code")}
	request.Candidate = r.PostFormValue("role") == "candidate"
	back := "/system/office?name=" + url.QueryEscape(request.Name)
	if r.PostFormValue("page") == "add" {
		back = addOfficePath
	}

	if err := api.VerifyOffice.Do(ctx, s.node, request); err != nil || !request.Candidate {
		return done{Back: back}, err
	}
	return s.guideCandidate(ctx, request.Name), nil
}

// downloadSetupFile responds with the preseed file or the disk of an announced office.
func (s *Server) downloadSetupFile(w http.ResponseWriter, r *http.Request) {
	ctx, ok := s.authorize(w, r, addOfficePath)
	if !ok {
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, 8<<10)
	list := func(field string) []string {
		return strings.Fields(strings.ReplaceAll(r.PostFormValue(field), ",", " "))
	}
	request := apitypes.SetupFilesRequest{Name: r.PostFormValue("name"), Addresses: list("address"), Gateways: list("gateway"),
		DNS: list("dns"), SearchDomains: list("search_domain"), MAC: r.PostFormValue("mac")}
	if key := strings.TrimSpace(r.PostFormValue("ssh_key")); key != "" {
		request.SSHKeys = []string{key}
	}
	files, err := api.CreateSetupFiles.Call(ctx, s.node, request)
	if err != nil {
		s.sorry(w, r, err, addOfficePath)
		return
	}
	name := url.QueryEscape(request.Name)
	if r.PostFormValue("kind") == "preseed" {
		attach(w, "text/plain; charset=utf-8", name+".preseed")
		w.Write([]byte(files.Preseed))
		return
	}
	attach(w, "application/x-iso9660-image", name+"-cidata.iso")
	w.Write(files.Disk)
}
