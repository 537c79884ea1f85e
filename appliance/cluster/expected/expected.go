// Package expected lets an administrator announce offices, which then join without a token once their code is confirmed. An
// announcement is a single-use join token, so the domain state enforces its name and expiry, and an entry with the details.
// Package membership asks this package about each join request. See "Expected offices" in appliance/cluster/membership/DESIGN.md.
package expected

import (
	"context"
	"slices"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// maxEntries limits the announcements.
const maxEntries = 100

var (
	// announcements holds the announced offices, as a JSON array of objects with name, from, host, shown, token (the ID of the
	// join token), waived, code, encrypt and cannot_encrypt.
	announcements = setting.Key[[]entry]{Name: "office.expected.", Codec: setting.JSON[[]entry](), Pieces: setting.Numbered(8),
		Label: setting.Label{Name: "announced offices", IsSecondary: true}}
	// codes holds the comparison code of each unverified office, as NODE-ID:CODE, separated by spaces. Release 1.6 wrote them.
	codes = setting.Key[[]string]{Name: "office.codes", Codec: setting.List(" "),
		Label: setting.Label{Name: "comparison codes", IsSecondary: true}}
	// verified holds the node IDs of the offices that joined by their address and whose code was compared; see domain.VerifiedKey.
	verified = setting.Key[[]string]{Name: domain.VerifiedKey, Codec: setting.List(" "),
		Label: setting.Label{Name: "verified offices", IsSecondary: true}}
)

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(announcements, codes, verified)

// entry is a stored announcement.
type entry struct {
	Name        string `json:"name"`
	From        string `json:"from,omitempty"`
	Host        string `json:"host"`
	DisplayName string `json:"shown,omitempty"`
	Token       string `json:"token"`
	IsWaived    bool   `json:"waived,omitempty"`
	// Code is the code that an administrator has entered, while the verification waits for the machine that shows it.
	Code string `json:"code,omitempty"`
	// IsEncrypted demands an encrypted disk. CannotEncrypt is set once the office's machine has been refused for that.
	IsEncrypted   bool `json:"encrypt,omitempty"`
	CannotEncrypt bool `json:"cannot_encrypt,omitempty"`
}

func (e entry) tokenID() mesh.ID {
	id, _ := mesh.ParseID(e.Token) // no token has the zero ID
	return id
}

// Membership creates join tokens, admits offices and knows their codes. membership.Members implements it and documents the methods.
type Membership interface {
	ChangeNode(context.Context, apitypes.NodeChange) error
	IssueToken(context.Context, apitypes.TokenRequest) (apitypes.Token, error)
	CreateToken(context.Context, apitypes.TokenRequest) (apitypes.Token, error)
	Approve(context.Context, apitypes.JoinApproval) error
	HasCode(key mesh.KeyHash, code string) bool
	ComparisonCode(mesh.NodeID) string
}

// Service stores announcements and matches join requests against them.
type Service struct {
	h       part.Host
	state   *domain.Machine
	members Membership
	// aptSourcePath is the file that names the company's package repository. It need not exist.
	aptSourcePath string
}

// New returns a Service.
func New(h part.Host, members Membership, aptSourcePath string) *Service {
	return &Service{h: h, state: h.Company.State(), members: members, aptSourcePath: aptSourcePath}
}

// Part returns the operations and alerts.
func (s *Service) Part() part.Part {
	return part.Part{
		Name: "expected",
		Ops: []api.Route{api.ExpectOffices.Handle(s.expect), api.ExpectedOffices.Handle(s.list),
			api.WithdrawAnnouncement.Handle(api.NoResult(s.withdraw)), api.CreateSetupFiles.Handle(s.createFiles),
			api.VerifyOffice.Handle(api.NoResult(s.verify))},
		Conditions: s.conditions,
	}
}

func (s *Service) find(name string) (entry, bool) {
	all := announcements.Get(s.state)
	i := slices.IndexFunc(all, func(e entry) bool { return strings.EqualFold(e.Name, name) })
	if i < 0 {
		return entry{}, false
	}
	return all[i], true
}

// officeNamed returns the member with a name, or else a former member.
func (s *Service) officeNamed(name string) (found *domain.Node) {
	for _, x := range s.state.Nodes() {
		if strings.EqualFold(x.Name, name) && (found == nil || x.Member()) {
			found = x
		}
	}
	return found
}

// describe returns an announcement's state. That is "" if its token was revoked, or if its office has joined and left again.
func (s *Service) describe(e entry) apitypes.ExpectedOffice {
	out := apitypes.ExpectedOffice{SkipCodeCheck: e.IsWaived, Encrypt: e.IsEncrypted, TokenID: e.Token,
		Announcement: apitypes.Announcement{Name: e.Name, From: e.From, Host: e.Host, DisplayName: e.DisplayName}}
	token, hasToken := s.state.Token(e.tokenID())
	if hasToken {
		out.Expires = token.Expires.Std()
	}
	switch x := s.officeNamed(e.Name); {
	case x != nil && s.state.IsUnverified(x.ID):
		out.State, out.Code = apitypes.ExpectedUnverified, s.members.ComparisonCode(x.ID)
	case x != nil && x.Member():
		out.State = apitypes.ExpectedJoined
	case x != nil, hasToken && token.Revoked != 0:
	case s.h.Now().Before(out.Expires):
		out.State = apitypes.ExpectedWaiting
	default:
		out.State = apitypes.ExpectedExpired
	}
	return out
}

func (s *Service) list(context.Context) ([]apitypes.ExpectedOffice, error) {
	out := []apitypes.ExpectedOffice{}
	all, err := announcements.Read(s.state)
	for _, e := range all {
		if x := s.describe(e); x.State != "" {
			out = append(out, x)
		}
	}
	return out, err
}

// audit logs a failure instead of returning it, because the change has been made.
func (s *Service) audit(err error) {
	if err != nil {
		s.h.Log.Error("could not write to the audit log", "err", err)
	}
}
