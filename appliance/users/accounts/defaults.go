package accounts

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// defaultsKey holds the defaults for new users at an office, as JSON.
var defaultsKey = setting.Key[beginning]{Name: "newcomers.", Codec: setting.JSON[beginning](), Owner: setting.Office,
	Label: setting.Label{Name: "defaults for new users"}}

// maxBeginningGroups keeps the value below its 4 KiB.
const maxBeginningGroups = 50

type beginning struct {
	Version int       `json:"version"` // always 1
	Quota   int64     `json:"quota,omitempty"`
	Groups  []mesh.ID `json:"groups,omitempty"`
}

func (acc *Accounts) beginning(home mesh.NodeID) beginning {
	if b := defaultsKey.For(home.String()).Get(acc.state); b.Version == 1 {
		return b
	}
	return beginning{}
}

// OfficeDefaults returns the defaults for new users at an office: the mailbox quota in bytes (0 for
// the company default) and the addresses of the groups that they join.
func (acc *Accounts) OfficeDefaults(home mesh.NodeID) (quota int64, groups []string) {
	b := acc.beginning(home)
	for _, id := range b.Groups {
		if g, ok := acc.state.Group(id); ok && acc.byHand(g) == nil {
			groups = append(groups, g.Address)
		}
	}
	return b.Quota, groups
}

// byHand returns an error for a group whose members are not managed manually in Posthouse.
func (acc *Accounts) byHand(g *domain.Group) error {
	if f := acc.filling(g.ID); f.on {
		return acc.fillsItself(g, f)
	}
	return acc.mayChangeGroup(g)
}

// JoinDefaultGroups adds a new user to the default groups of the user's home office.
func (acc *Accounts) JoinDefaultGroups(ctx context.Context, u *domain.User) error {
	_, groups := acc.OfficeDefaults(u.Home)
	for _, address := range groups {
		if _, err := acc.ChangeMembers(ctx, apitypes.MembersChange{Group: address, Add: []string{u.Address}}); err != nil {
			return fmt.Errorf("the mailbox of %s was created, but the user could not be added to group %s: %w", u.Address, address, err)
		}
	}
	return nil
}

func (acc *Accounts) apiNewPeople(x *domain.Node) apitypes.UserDefaults {
	quota, groups := acc.OfficeDefaults(x.ID)
	return apitypes.UserDefaults{Office: x.Name, Quota: quota, Groups: append([]string{}, groups...)}
}

// NewUserDefaults returns each office's default mailbox quota and groups for new users. It handles
// the api.UserDefaults operation.
func (acc *Accounts) NewUserDefaults(context.Context) ([]apitypes.UserDefaults, error) {
	out := []apitypes.UserDefaults{}
	for _, x := range placement.Offices(acc.state) {
		out = append(out, acc.apiNewPeople(x))
	}
	return out, nil
}

// ChangeNewUserDefaults changes an office's default mailbox quota and groups for new users. It
// handles the api.ChangeUserDefaults operation.
func (acc *Accounts) ChangeNewUserDefaults(ctx context.Context, r apitypes.UserDefaultsChange) (apitypes.UserDefaults, error) {
	x, err := placement.ByName(acc.h.Company, r.Office)
	if err == nil {
		err = ValidateQuota(r.Quota)
	}
	if err != nil {
		return apitypes.UserDefaults{}, err
	}
	_, err = acc.h.Company.Update(ctx, func() (_ domain.Body, err error) {
		b := acc.beginning(x.ID)
		if b.Version = 1; r.Quota != nil {
			b.Quota = *r.Quota
		}
		if r.Groups != nil {
			_, current := acc.OfficeDefaults(x.ID)
			if b.Groups, err = acc.defaultGroups(acc.mergeMembers(r.BaseGroups, *r.Groups, current)); err != nil {
				return nil, err
			}
		}
		if b.Quota <= 0 && len(b.Groups) == 0 {
			b = beginning{} // removes the key
		}
		c := &domain.SetSettings{Values: map[string]string{}}
		return c, defaultsKey.For(x.ID.String()).Put(c.Values, b)
	})
	if err != nil {
		return apitypes.UserDefaults{}, err
	}
	return acc.apiNewPeople(x), nil
}

// defaultGroups validates the groups that new users are to join.
func (acc *Accounts) defaultGroups(names []string) (ids []mesh.ID, err error) {
	if names, err = acc.whom(names); err != nil {
		return nil, err
	}
	for _, address := range names {
		g, err := acc.manualGroup(address)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(ids, g.ID) {
			ids = append(ids, g.ID)
		}
	}
	if len(ids) > maxBeginningGroups {
		return nil, apitypes.Errorf(apitypes.Usage, "newcomers.groups", "You can specify at most %d groups.", maxBeginningGroups)
	}
	return ids, nil
}

// maxFound is the number of users and groups that FindUsers suggests.
const maxFound = 8

// FindUsers suggests users and groups whose name or address starts with text, for autocompletion.
// It handles the api.FindUsers operation.
func (acc *Accounts) FindUsers(_ context.Context, text string) ([]apitypes.NameMatch, error) {
	out := []apitypes.NameMatch{}
	for _, x := range acc.named() {
		if at, _, _ := strings.Cut(x.address, "@"); startsWith(x.name, text) || startsWith(at, text) {
			out = append(out, apitypes.NameMatch{Name: x.name, Address: x.address, About: x.about})
		}
		if len(out) == maxFound {
			break
		}
	}
	return out, nil
}
