// Package twins stores an administrator's choice between two machines that ran with one office's key. Package membership
// makes the choice, and package mailboxmove takes the other machine's mail. See "Twins" in
// appliance/cluster/DESIGN.md.
package twins

import (
	"context"
	"slices"
	"time"

	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Stage is the progress of a Choice. The values are stored, and sent to the machines with the old key.
type Stage string

// The stages, in order. The last two are alternatives.
const (
	Rejoining Stage = "rejoining" // the chosen machine has not joined with its new key yet
	Offered   Stage = "offered"   // the other machine keeps its mail
	Accepted  Stage = "accepted"  // the other machine may hand over its mail
	Recovered Stage = "recovered"
	Declined  Stage = "declined"
)

// Choice is the latest choice for an office.
type Choice struct {
	Stage Stage `json:"stage"`
	// At is the time of the choice, in Unix seconds.
	At int64 `json:"at"`
	// OldKey is the hash of the key that the machines shared, in hexadecimal.
	OldKey string `json:"old_key"`
	// Chosen and Others are the machines' addresses at that time.
	Chosen string   `json:"chosen"`
	Others []string `json:"others"`
	// Token is the ID of the join token that the chosen machine gets.
	Token string `json:"token"`

	// The remaining fields hold what the revocation of the old key erases. Placements has settings of package replicas.
	Priority   int               `json:"priority,omitempty"`
	MX         bool              `json:"mx,omitempty"`
	ClientName string            `json:"client_name,omitempty"`
	Placements map[string]string `json:"placements,omitempty"`
}

// Setting returns the key of an office's Choice.
func Setting(office mesh.NodeID) setting.Key[Choice] { return choices.For(office.String()) }

// choices holds the Choice between two machines with an office's identity, as JSON.
var choices = setting.Key[Choice]{Name: "twins.", Codec: setting.JSON[Choice](), Owner: setting.Machine,
	Label: setting.Label{Name: "choice between two machines", IsSecondary: true}}

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(choices)

// OpenToken returns the chosen machine's token if it can still be used.
func (c Choice) OpenToken(state *domain.Machine, now time.Time) (*domain.Token, bool) {
	id, _ := mesh.ParseID(c.Token) // no token has the zero ID
	token, ok := state.Token(id)
	return token, ok && token.Revoked == 0 && len(token.UsedBy) == 0 && now.Before(token.Expires.Std())
}

// IsKeyValid reports whether the office is still a member with OldKey.
func (c Choice) IsKeyValid(state *domain.Machine, office mesh.NodeID) bool {
	x, ok := state.Node(office)
	return ok && x.Member() && x.Key.String() == c.OldKey
}

// IsBinding reports whether the choice was made and has not lapsed. It lapses if its token ends before the key is revoked.
func (c Choice) IsBinding(state *domain.Machine, office mesh.NodeID, now time.Time) bool {
	_, isOpen := c.OpenToken(state, now)
	return c.Stage != "" && (isOpen || !c.IsKeyValid(state, office))
}

// IsRejoining reports whether an office is no member only because its chosen machine is changing its key. Such an office
// is unreachable, not lost. That ends with the token, in case the machine never returns.
func IsRejoining(state *domain.Machine, x *domain.Node, now time.Time) bool {
	if x.Member() {
		return false
	}
	_, isOpen := Setting(x.ID).Get(state).OpenToken(state, now)
	return isOpen
}

// Unrecovered returns the choice whose other machine keeps mail for a member.
func Unrecovered(state *domain.Machine, x *domain.Node) (Choice, bool) {
	c := Setting(x.ID).Get(state)
	return c, x.Member() && (c.Stage == Offered || c.Stage == Accepted)
}

// Advance sets the stage of an office's choice, if it is at one of the given stages.
func Advance(ctx context.Context, company setting.Company, office mesh.NodeID, to Stage, from ...Stage) error {
	return Setting(office).Update(ctx, company, func(c *Choice) error {
		if slices.Contains(from, c.Stage) {
			c.Stage = to
		}
		return nil
	})
}
