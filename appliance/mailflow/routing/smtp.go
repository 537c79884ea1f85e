package routing

import (
	"cmp"
	"context"
	"errors"
	"net/mail"
	"net/netip"
	"slices"
	"strings"

	"posthouse/appliance/core/gate"
	"posthouse/appliance/core/siterouter"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/users/sizelimit"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/smtpd"
	"posthouse/transport/srs"
)

var (
	// ErrUnreadable is the reply while this version cannot read the domain state. It is temporary, so that no user is
	// asked for another password and no mail is rejected permanently.
	ErrUnreadable = transport.Faultf(451, "4.3.2", "This office cannot read the company's data at the moment, try again later")
	// ErrRevoked is the reply to all mail at a revoked office, which might never be able to deliver it.
	ErrRevoked = transport.Faultf(451, "4.3.2",
		"This office was removed from the company's mail system, try again later or use another office")

	errNoCompany = transport.Faultf(451, "4.3.2", "This office does not belong to a company yet, try again later")
)

func (r *Router) checkFounded() error {
	switch {
	case r.state.Founded():
		return nil
	case r.d.IsUnreadable():
		return ErrUnreadable
	}
	return errNoCompany
}

// Recipients implements smtpd.Recipients.
type Recipients struct{ *Router }

// Check accepts or rejects the address in a RCPT TO command, and reports rejections for message tracing.
func (r Recipients) Check(ctx context.Context, s *smtpd.Session, to transport.Recipient) error {
	err := r.checkFounded()
	if err != nil {
		return err
	}
	env := envelopeOf(s)
	if r.isDiscarded(env, to) {
		return nil
	}
	if fault := r.Routing().Check(env, to); fault != nil {
		err = fault
	} else {
		err = r.verifyAtOldServer(ctx, s, to.Path())
	}
	if err != nil {
		r.d.OnReject(s, env.From, to.Address, transport.AsFault(err))
	}
	return err
}

func envelopeOf(s *smtpd.Session) *transport.Envelope {
	env := &transport.Envelope{Origin: s.Origin}
	if s.From != (mesh.Address{}) {
		env.From = s.From.String()
	}
	if s.Login != nil {
		env.Login = s.Login.Address
	}
	return env
}

// SizeLimits returns the checker of the size limits for outgoing mail.
func (r *Router) SizeLimits() sizelimit.Checker {
	return sizelimit.Checker{State: r.state, CountExternal: r.CountExternal}
}

// CheckDeclaredSize implements smtpd.Deps.CheckSize, and reports rejections for message tracing.
func (r *Router) CheckDeclaredSize(s *smtpd.Session, rcpts []transport.Recipient, declaredBytes int64) *transport.Fault {
	env := envelopeOf(s)
	fault := r.SizeLimits().Check(env, rcpts, declaredBytes)
	if fault != nil {
		for _, to := range rcpts {
			r.d.OnReject(s, env.From, to.Address, fault)
		}
	}
	return fault
}

// verifyAtOldServer refuses a recipient who is unknown both here and at the company's old server.
func (r *Router) verifyAtOldServer(ctx context.Context, s *smtpd.Session, a mesh.Address) error {
	host, port := OldServer(r.state, a.Domain, r.h.Config.SMTPOutPort)
	if host == "" || srs.Is(a) || r.state.Resolve(a).Kind != domain.Unknown {
		return nil
	}
	var client netip.Addr // zero for the company's users and devices
	if s.Origin == transport.OriginOutside {
		client = s.Remote
	}
	return r.d.Verify(ctx, client, host, port, envelopeOf(s).From, a.String())
}

// Senders implements smtpd.Senders.
type Senders struct{ *Router }

// Check accepts or rejects the address in a MAIL FROM command, and classifies the client as a signed-in user, an
// allowed device or an external server.
func (r Senders) Check(ctx context.Context, s *smtpd.Session, from mesh.Address, _ smtpd.MailParams) (transport.Origin, error) {
	if err := r.checkServing(); err != nil {
		return 0, err
	}
	if s.Login != nil {
		if from != (mesh.Address{}) && !sharing.CanSubmitFrom(r.state, s.Login.User, from) {
			return 0, transport.Faultf(553, "5.7.1", "You are not allowed to send as <%s>", from)
		}
		return transport.OriginSubmission, nil
	}
	if device := r.deviceFor(from, s.Remote); device != nil {
		accounts.RecordDeviceUse(ctx, r.h, device)
		return transport.OriginDevice, nil
	}
	if err := r.CheckOpenToInternet(); err != nil {
		return 0, err
	}
	return transport.OriginOutside, nil
}

// deviceFor returns the device that lets a client send from an address, or nil.
func (r *Router) deviceFor(from mesh.Address, client netip.Addr) *domain.Device {
	isSender := func(a string) bool { return r.state.AddressKey(a) == r.state.AddressKey(from.String()) }
	for _, device := range r.state.Devices(r.h.Offices.Self()) {
		if slices.ContainsFunc(device.Senders, isSender) && r.isAddressOf(device, client) {
			return device
		}
	}
	return nil
}

// isAddressOf reports whether a client has one of a device's addresses. A proxy never has, and the router only if the device
// names it alone.
func (r *Router) isAddressOf(device *domain.Device, client netip.Addr) bool {
	network, err := netip.ParsePrefix(device.CIDR)
	if err != nil || !network.Contains(client) || client.IsUnspecified() {
		return false
	}
	return network.IsSingleIP() || !siterouter.IsExcluded(r.h, 0, client)
}

// checkServing returns the reply that every client gets to MAIL FROM, or nil.
func (r *Router) checkServing() error {
	if err := r.checkFounded(); err != nil {
		return err
	}
	if r.d.IsRevoked() {
		return ErrRevoked
	}
	return r.d.CheckDisk()
}

// CheckOpenToInternet returns the reply that every external server gets to MAIL FROM, or nil.
func (r *Router) CheckOpenToInternet() error {
	if err := cmp.Or(r.checkServing(), r.d.CheckMaintenance()); err != nil {
		return err
	}
	if fault := r.checkGate(); fault != nil {
		return fault
	}
	return nil
}

// checkGate returns the reply to mail from the Internet while this machine may be one that is deleted with its mail.
func (r *Router) checkGate() *transport.Fault {
	switch err := r.h.Gate.Check(); {
	case errors.Is(err, gate.ErrTwins):
		return transport.Faultf(451, "4.3.2", "Two machines are running as this server, try another MX or try again later")
	case err != nil:
		return transport.AsFault(err)
	}
	return nil
}

// ErrHome returns the reply to a sign-in while the user's home office is unreachable.
func (r *Router) ErrHome(home mesh.NodeID, cause error) error {
	name := "another office"
	if x, ok := r.state.Node(home); ok {
		name = x.Name
	}
	return &transport.Fault{Code: 454, Enhanced: "4.7.0", Text: "Your mailbox is hosted at " + name + ", which is currently unreachable",
		Cause: cause}
}

// CanSendAs reports whether the signed-in user may send as a.
func (r *Router) CanSendAs(user string, a mesh.Address) bool {
	u, ok := r.state.Login(user)
	return ok && sharing.CanSendFrom(r.state, u.ID, a)
}

// MayProgramName implements sendmail.Deps.MayName. The address of a user, group or alias needs the right of the account's own
// user, or a device on the loopback address, through which any account could send anyway.
func (r *Router) MayProgramName(own, sender mesh.Address) bool {
	owner, _ := r.state.AddressOwner(sender.String())
	if owner.IsZero() || strings.EqualFold(sender.Local, "postmaster") {
		return true
	}

	u, isUser := r.state.Login(own.String())
	hasOwnUser := isUser && !strings.EqualFold(own.Local, "postmaster") // which stands for every other account
	if hasOwnUser && sharing.CanSubmitFrom(r.state, u.ID, sender) {
		return true
	}
	return r.deviceFor(sender, netip.AddrFrom4([4]byte{127, 0, 0, 1})) != nil
}

// SenderOnBehalf implements intake.OnBehalfFunc.
func (r *Router) SenderOnBehalf(login string, author mesh.Address) *mail.Address {
	return sharing.SenderOnBehalf(r.state, login, author)
}
