// Package internetmail records whether mail to and from the Internet has worked, and serves the page "Connect to the
// Internet": an office's public address, the checks of package doctor, and a test message with its reply.
//
// It only observes. Nothing here decides where mail goes.
package internetmail

import (
	"cmp"
	"context"
	"net"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/appliance/mailflow/dnscheck"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// officeTimeout limits a call to another office, which a page waits for.
const officeTimeout = 8 * time.Second

// isUnwanted is set if the company does not want to be reminded of Internet mail.
var isUnwanted = setting.Key[bool]{
	Name:  "internet.unwanted",
	Codec: setting.Flag("yes"),
	Label: setting.Label{Name: "Internet mail reminder", Sentences: map[string]string{
		"*":    "Turned off the reminder to set up Internet mail",
		"none": "Turned on the reminder to set up Internet mail",
	}},
}

// Declared lists what the package stores.
var Declared = setting.Declare(isUnwanted, publishedEvidence)

// Mailer queues the test message; see officemail.Mailer.
type Mailer interface {
	WriteForReply(ctx context.Context, id transport.MessageID, address, replyTo, subject, text string) error
}

// Deps holds what a Service needs from other features.
type Deps struct {
	Version string // of this program
	Mailer  Mailer
	History *tracking.History
	// IsGateway reports whether an office delivers mail to the Internet.
	IsGateway func(*domain.Node) bool
	// RouteVersion returns a text that changes with the default route.
	RouteVersion func() string
	// HasTrustedCertificate reports whether clients trust this office without the company's own CA.
	HasTrustedCertificate func() bool
	// PortTest returns the result of another office's last test of this office's ports, or nil. RetestPorts requests a new one.
	PortTest    func() *apitypes.Reachability
	RetestPorts func()
	// Check runs the checks at this office; see doctor.CheckInternet.
	Check func(ctx context.Context, testDomain string) apitypes.InternetCheck
}

// Service is safe for concurrent use.
type Service struct {
	h     part.Host
	d     Deps
	state *domain.Machine

	hasNews     task.Signal
	checkWanted task.Signal

	mu     sync.Mutex // also serializes the updates of the keys in h.LastStatus
	checks checkState
}

// New returns a Service.
func New(h part.Host, d Deps) *Service { return &Service{h: h, d: d, state: h.Company.State()} }

// Part returns the operations and the background work.
func (s *Service) Part() part.Part {
	return part.Part{
		Name: "internet",
		Ops: []api.Route{
			api.Internet.Handle(s.describe),
			api.ChangeInternet.Handle(api.NoResult(s.change)),
			api.CheckInternet.Handle(s.check),
			api.TestInternet.Handle(s.sendTest),
		},
		OnChange: func(c domain.Change) {
			if c.Parts&domain.Nodes != 0 {
				s.hasNews.Notify()
			}
		},
		Tasks: []task.Task{
			{Name: "record of Internet mail", Wake: &s.hasNews, Step: task.Every(publishInterval, s.publish)},
			{Name: "check of Internet mail", Delay: task.UntilWoken, Wake: &s.checkWanted, Step: task.Every(task.UntilWoken, s.runChecks)},
		},
	}
}

// office returns the named office, or this one for "".
func (s *Service) office(name string) (*domain.Node, error) {
	if err := s.h.Lifecycle.CheckStarted(); err != nil {
		return nil, err
	}
	if !s.state.Founded() {
		return nil, apitypes.Errorf(apitypes.Unavailable, "mesh.fresh", "This office does not belong to a company yet.")
	}
	return s.h.Company.NodeByName(cmp.Or(name, s.h.Offices.Name()))
}

// callOffice runs an operation at another office.
func callOffice[Q, R any](ctx context.Context, h part.Host, x *domain.Node, op api.Op[Q, R], request Q) (result R, err error) {
	if err := h.Company.CheckCanAdminister(); err != nil {
		return result, err
	}

	errSilent := apitypes.Errorf(apitypes.Unavailable, "internet.office", "The office %s is not responding.", x.Name)
	if !h.Offices.IsReachable(x.ID) {
		return result, errSilent
	}

	ctx, cancel := context.WithTimeout(ctx, officeTimeout)
	defer cancel()
	result, err = op.Call(ctx, h.Offices.APIClient(ctx, x), request)
	if err != nil && ctx.Err() != nil {
		return result, errSilent
	}
	return result, err
}

// describe implements api.Internet.
func (s *Service) describe(ctx context.Context, r apitypes.InternetRequest) (apitypes.Internet, error) {
	x, err := s.office(r.Office)
	if err != nil {
		return apitypes.Internet{}, err
	}
	if x.ID != s.h.Offices.Self() {
		return callOffice(ctx, s.h, x, api.Internet, apitypes.InternetRequest{})
	}

	company := s.companyEvidence()
	self, _ := s.h.Offices.View().Member(x.ID)
	out := apitypes.Internet{
		SentAt:                company.SentAt,
		ReceivedAt:            company.ReceivedAt,
		Office:                x.Name,
		IsGateway:             s.d.IsGateway(x) && !self.Standby,
		IsMX:                  x.MX,
		ReachedAt:             ownEvidence.Get(s.h.LastStatus).ReachedAt,
		EnteredAddress:        dnscheck.EnteredAddress(s.state, x.ID),
		HasTrustedCertificate: s.d.HasTrustedCertificate(),
		Test:                  s.currentTest(),
	}
	out.State, out.IsUnwanted = s.State()

	listen := s.h.Config.Listen
	if local, err := dnscheck.LocalAddress(s.h.Env, listen.SMTP); err == nil {
		out.LocalAddress = local.String()
	}
	for _, address := range []string{listen.SMTP, listen.HTTP, listen.HTTPS, listen.Submissions, listen.Submission, listen.IMAPS} {
		if _, port, err := net.SplitHostPort(address); err == nil { // it may be off
			out.TCPPorts = append(out.TCPPorts, port)
		}
	}
	_, out.UDPPort, _ = net.SplitHostPort(listen.Mesh)
	return out, nil
}

// change implements api.ChangeInternet.
func (s *Service) change(ctx context.Context, c apitypes.InternetChange) error {
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return err
	}
	x, err := s.office(c.Office)
	if err != nil {
		return err
	}

	if c.PublicAddress != nil {
		if err := dnscheck.EnterAddress(ctx, s.h.Company, x.ID, *c.PublicAddress); err != nil {
			return err
		}
	}
	if c.IsUnwanted != nil {
		return isUnwanted.Set(ctx, s.h.Company, *c.IsUnwanted)
	}
	return nil
}
