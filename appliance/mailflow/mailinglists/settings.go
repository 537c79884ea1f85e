package mailinglists

import (
	"context"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// Policy determines whose posts are sent without a moderator's approval. All other posts are held.
type Policy string

// The posting policies. Moderators may always post.
const (
	PolicyAnyone    Policy = "anyone"    // anyone may post without approval
	PolicyMembers   Policy = "members"   // members may post without approval
	PolicyModerated Policy = "moderated" // all posts except the moderators' need approval
)

// Subscription determines who may ask to subscribe. An administrator can always add members.
type Subscription string

// The subscription settings.
const (
	SubscriptionAnyone     Subscription = "anyone"     // anyone may subscribe, even from outside the company
	SubscriptionColleagues Subscription = "colleagues" // only the company's users may subscribe
	SubscriptionClosed     Subscription = "closed"     // no one may subscribe; administrators add the members
)

const (
	// MaxPrefixRunes is the maximum length of List.SubjectPrefix.
	MaxPrefixRunes = 40
)

var (
	// policyAttribute holds a list's Policy.
	policyAttribute = setting.Attribute{Name: "mailinglist.policy", Merge: setting.Carry,
		Label: setting.Label{Name: "posting policy", Sentences: map[string]string{
			"anyone": "Anyone can now post to %s", "members": "Members can now post to %s", "moderated": "Posts to %s now need approval"}}}
	// SubscriptionAttribute holds a list's Subscription.
	SubscriptionAttribute = setting.Attribute{Name: "mailinglist.subscription", Merge: setting.Carry,
		Label: setting.Label{Name: "subscription setting", Sentences: map[string]string{
			"anyone": "Anyone can now subscribe to %s", "colleagues": "Colleagues can now subscribe to %s",
			"closed": "Only administrators can now add members to %s"}}}
	// footerAttribute is "on" if posts to external members end with an unsubscribe link.
	footerAttribute = setting.Attribute{Name: "list.unsubscribe-footer", Label: setting.Label{Name: "unsubscribe footer"}}
	// prefixAttribute holds the prefix for the subjects of a list's posts.
	prefixAttribute = setting.Attribute{Name: "mailinglist.prefix", Merge: setting.Carry,
		Label: setting.Label{Name: "subject prefix"}}
)

// Declared lists what the package stores.
var Declared = setting.Declare(footerAttribute, policyAttribute, SubscriptionAttribute, prefixAttribute, listRows, publishedLists)

// List is a mailing list's entry in the company configuration, where it is stored as a user with
// extra attributes.
type List struct {
	*domain.User
	// ListID is the value of List-Id. It is fixed when the list is created, so that it survives a rename.
	ListID               string
	Policy               Policy       // who may post without approval
	Subscription         Subscription // who may ask to subscribe
	HasUnsubscribeFooter bool         // posts to external members end with their personal link
	SubjectPrefix        string       // added to the subject of each post, such as "[news]"; "" for none
	Moderators           []mesh.ID    // IDs of the users and groups that moderate the list
}

// ListOf returns the list that u represents, or false if u is not a list.
func ListOf(u *domain.User) (List, bool) {
	if !accounts.IsList(u) {
		return List{}, false
	}
	shared, _ := sharing.MailboxOf(u)
	return List{User: u, ListID: accounts.ListAttribute.Of(u), Policy: Policy(policyAttribute.Of(u)),
		Subscription: Subscription(SubscriptionAttribute.Of(u)), SubjectPrefix: prefixAttribute.Of(u),
		HasUnsubscribeFooter: footerAttribute.Of(u) != "",
		Moderators:           shared.Readers}, true
}

// tagged returns the list's address with a subaddress, or without it if a rename in an earlier release has made that too long.
func (l List) tagged(tag string) string {
	local, host := splitAddress(l.Address)
	if len(local)+1+len(tag) > mesh.MaxLocalLen {
		return l.Address
	}
	return local + "+" + tag + "@" + host
}

func splitAddress(address string) (local, host string) {
	at := strings.LastIndexByte(address, '@')
	return address[:max(at, 0)], address[at+1:]
}

var listUsers = domain.Select(func(u *domain.User) bool { _, ok := ListOf(u); return ok })

// Lists returns all lists, sorted by address.
func (s *Service) Lists() (all []List) {
	for _, u := range s.state.Selected(listUsers) {
		if l, ok := ListOf(u); ok {
			all = append(all, l)
		}
	}
	return all
}

// Find returns the list with the given address.
func (s *Service) Find(address string) (List, error) {
	if u, ok := s.state.Login(address); ok {
		if l, ok := ListOf(u); ok {
			return l, nil
		}
	}
	return List{}, apitypes.Errorf(apitypes.NotFound, "list.unknown", "Mailing list %s does not exist.", address)
}

// Moderators returns the enabled users who moderate l, with groups expanded.
func (s *Service) Moderators(l List) (all []*domain.User) {
	for _, id := range l.Moderators {
		for _, u := range sharing.ExpandUsers(s.state, id) {
			_, isShared := sharing.MailboxOf(u)
			if !u.Disabled && !isShared && !slices.Contains(all, u) {
				all = append(all, u)
			}
		}
	}
	return all
}

// IsModerator reports whether a user moderates l.
func (s *Service) IsModerator(l List, user mesh.ID) bool {
	return slices.ContainsFunc(s.Moderators(l), func(u *domain.User) bool { return u.ID == user })
}

// Settings holds the settings to change. A nil field keeps its value, or its default in a new list.
type Settings struct {
	Name                 *string       // the list's display name
	Policy               *Policy       // who may post without approval; the default is PolicyMembers
	Subscription         *Subscription // who may ask to subscribe; the default is SubscriptionClosed
	HasUnsubscribeFooter *bool         // see List
	SubjectPrefix        *string       // added to the subject of each post, such as "[news]"; "" for none
	Moderators           *[]string     // names or addresses of users and groups; replaces all moderators
	BaseModerators       []string      // if not nil, only the differences between it and Moderators are applied
}

// Create creates a mailing list hosted at the named office. If office is "", it uses the office that
// the caller administers, or else the default office.
func (s *Service) Create(ctx context.Context, address, office string, settings Settings) (List, error) {
	u := domain.User{ID: identity.NewID(), Mailbox: mesh.MailboxID(identity.NewID()), Address: address,
		Home: placement.Default(s.state, s.h.Offices.Self())}
	if office != "" {
		home, err := placement.ByName(s.h.Company, office)
		if err != nil {
			return List{}, err
		}
		u.Home = home.ID
	} else if actor := apitypes.ActorFromContext(ctx); actor.Role == apitypes.OfficeAdmin {
		u.Home = actor.Office
	}
	a, err := accounts.ParseListAddress(address)
	if err != nil {
		return List{}, err
	}
	if err := s.d.Users.CheckNewMailbox(ctx, address, u.Home); err != nil {
		return List{}, err
	}
	l := List{ListID: strings.ToLower(a.Local + "." + a.Domain), Policy: PolicyMembers, Subscription: SubscriptionClosed}
	attributes, err := s.attributes(l, settings)
	if err != nil {
		return List{}, err
	}
	maps.DeleteFunc(attributes, func(_, value string) bool { return value == "" })
	u.Attributes = attributes
	if settings.Name != nil {
		u.Name = *settings.Name
	}
	if _, err := s.h.Company.Propose(ctx, &domain.CreateUser{User: u}); err != nil {
		return List{}, err
	}
	return s.Find(address)
}

// Change changes the settings of the list with the given address. To rename, move, delete or restore
// a list, use the operations for users.
func (s *Service) Change(ctx context.Context, address string, settings Settings) (List, error) {
	if _, err := s.h.Company.Update(ctx, func() (domain.Body, error) {
		l, err := s.Find(address)
		if err != nil {
			return nil, err
		}
		if err := s.h.Company.CheckUserAccess(ctx, l.User); err != nil {
			return nil, err
		}
		attributes, err := s.attributes(l, settings)
		return &domain.UpdateUser{User: l.ID, Name: settings.Name, Attributes: attributes}, err
	}); err != nil {
		return List{}, err
	}
	return s.Find(address)
}

// attributes validates settings and returns the attributes of l with them applied.
func (s *Service) attributes(l List, settings Settings) (_ map[string]string, err error) {
	if settings.Policy != nil {
		if l.Policy = *settings.Policy; !slices.Contains([]Policy{PolicyAnyone, PolicyMembers, PolicyModerated}, l.Policy) {
			return nil, apitypes.Errorf(apitypes.Usage, "list.policy", "The posting policy must be anyone, members or moderated.")
		}
	}
	if settings.Subscription != nil {
		l.Subscription = *settings.Subscription
		if !slices.Contains([]Subscription{SubscriptionAnyone, SubscriptionColleagues, SubscriptionClosed}, l.Subscription) {
			return nil, apitypes.Errorf(apitypes.Usage, "list.subscription", "The subscription setting must be anyone, colleagues or closed.")
		}
	}
	if settings.SubjectPrefix != nil {
		l.SubjectPrefix = strings.TrimSpace(*settings.SubjectPrefix)
		if utf8.RuneCountInString(l.SubjectPrefix) > MaxPrefixRunes || strings.ContainsFunc(l.SubjectPrefix, unicode.IsControl) {
			return nil, apitypes.Errorf(apitypes.Usage, "list.prefix", "The subject prefix must be one line of at most %d characters.",
				MaxPrefixRunes)
		}
	}
	if settings.Moderators != nil {
		if l.Moderators, err = s.d.Users.MergeColleagues(settings.BaseModerators, *settings.Moderators, l.Moderators); err != nil {
			return nil, err
		}
		if len(l.Moderators) > sharing.MaxMembers {
			return nil, apitypes.Errorf(apitypes.Usage, "list.moderators", "A mailing list can have at most %d moderators.", sharing.MaxMembers).
				WithNext("Use a group instead: posthouse group add")
		}
	}
	attributes := sharing.Mailbox{Readers: l.Moderators}.Attributes()
	attributes[accounts.ListAttribute.Name], attributes[prefixAttribute.Name] = l.ListID, l.SubjectPrefix
	attributes[policyAttribute.Name], attributes[SubscriptionAttribute.Name] = string(l.Policy), string(l.Subscription)
	if wanted := settings.HasUnsubscribeFooter; wanted != nil && *wanted != l.HasUnsubscribeFooter {
		attributes[footerAttribute.Name] = ""
		if *wanted {
			attributes[footerAttribute.Name] = "on"
		}
	}
	return attributes, err
}
