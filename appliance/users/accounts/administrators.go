package accounts

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/security/credentials"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// Administrators lists all administrator accounts. It handles the api.Administrators operation.
func (acc *Accounts) Administrators(context.Context) ([]apitypes.Administrator, error) {
	out, people := []apitypes.Administrator{}, map[mesh.ID]*domain.User{}
	for _, u := range acc.state.Selected(linkedUsers) {
		if id, _ := LinkedAdminID(u); !id.IsZero() {
			people[id] = u
		}
	}
	for _, a := range acc.state.Admins() {
		x := apitypes.Administrator{Name: a.Name, Created: a.Created.Std(), Role: acc.Actor(a).Role}
		if x.Role == apitypes.OfficeAdmin {
			x.Office = acc.state.NodeName(acc.Actor(a).Office)
		}
		if u := people[a.ID]; u != nil {
			x.User, x.UserName = u.Address, u.Name
		}
		out = append(out, x)
	}
	return out, nil
}

// roles holds an administrator's role and, for an office administrator, a space and the office's node ID. An absent key means a
// company administrator, so the key is written before the account is created.
var roles = setting.Key[string]{Name: "admin.role.", Codec: setting.Text, Owner: "administrator", HoldsOfficeIDs: true,
	Label: setting.Label{Name: "role", IsSecondary: true, Show: showRole, Sentences: map[string]string{
		"mesh": "%s is now a company administrator", "domain": "%s is now a domain administrator", "auditor": "%s is now an auditor",
		"*": "%s is now an office administrator", "none": "%s is now a company administrator"}}}

func roleKey(a mesh.ID) setting.Key[string] { return roles.For(a.String()) }

// StoredRole returns a text that changes whenever an administrator's role or office does.
func StoredRole(state *domain.Machine, a *domain.Admin) string {
	return cmp.Or(roleKey(a.ID).Get(state), string(apitypes.CompanyAdmin))
}

// showRole is the setting.Label.Show of roles.
func showRole(text string) string {
	role, office, hasOffice := strings.Cut(text, " ")
	if hasOffice {
		return "administrator of the office " + office
	}
	return apitypes.Role(role).DisplayName()
}

// Actor returns the identity with which an administrator calls the API: the name, role and office.
// For an identity that becomes invalid when the account changes, use SessionActor.
func (acc *Accounts) Actor(a *domain.Admin) apitypes.Actor {
	role, office, _ := strings.Cut(roleKey(a.ID).Get(acc.state), " ")
	x := apitypes.Actor{Name: a.Name, Role: cmp.Or(apitypes.Role(role), apitypes.CompanyAdmin)}
	if x.Role == apitypes.OfficeAdmin {
		x.Office, _ = mesh.ParseNodeID(office) // on an error it is 0, which matches no office
	}
	return x
}

// CheckOfficeAccess returns an error if the caller is an office administrator for an office other
// than the given one.
func (acc *Accounts) CheckOfficeAccess(ctx context.Context, home mesh.NodeID) error {
	return acc.h.Company.CheckOfficeAccess(ctx, home)
}

// ManagesUsers reports whether the caller may manage at least one of the users with the given
// addresses, and whether the caller may manage all of them.
func (acc *Accounts) ManagesUsers(ctx context.Context, addresses ...string) (some, all bool) {
	who := apitypes.ActorFromContext(ctx)
	if who.Role != apitypes.OfficeAdmin {
		return true, true
	}
	all = true
	for _, a := range addresses {
		u, ok := acc.state.Login(a)
		ok = ok && who.CanManageOffice(acc.state.OfficeOf(u))
		some, all = some || ok, all && ok
	}
	return some, all
}

// role checks an administrator's new role and returns its text for the settings.
func (acc *Accounts) role(r apitypes.AdministratorChange) (string, error) {
	switch {
	case r.Office != "" && (r.Role == "" || r.Role == apitypes.OfficeAdmin):
		x, err := placement.ByName(acc.h.Company, r.Office)
		if err != nil {
			return "", err
		}
		return string(apitypes.OfficeAdmin) + " " + x.ID.String(), nil
	case r.Role == apitypes.OfficeAdmin:
		return "", apitypes.Errorf(apitypes.Usage, "admin.office", "Specify an office for this role.")
	case r.Office != "":
		return "", apitypes.Errorf(apitypes.Usage, "admin.office", "This role applies to the whole company and cannot be limited to one office.")
	case r.Role == "", r.Role == apitypes.CompanyAdmin:
		return "", nil
	case r.Role == apitypes.DomainAdmin, r.Role == apitypes.Auditor:
		return string(r.Role), nil
	}
	return "", apitypes.Errorf(apitypes.Usage, "admin.role", "Unknown role %q. Use mesh, domain, office or auditor.", r.Role)
}

// sealedAdmin seals an administrator's new password.
func (acc *Accounts) sealedAdmin(a *domain.Admin, password string) error {
	v, err := acc.HashPassword(password, a.Name)
	if err == nil {
		a.Verifier, err = acc.state.SealAdmin(a.ID, v)
	}
	return err
}

// CreateAdministrator creates an administrator account. It handles the api.CreateAdministrator
// operation.
func (acc *Accounts) CreateAdministrator(ctx context.Context, r apitypes.AdministratorChange) error {
	if err := acc.h.Company.CheckCanAdminister(); err != nil {
		return err
	}
	person, err := acc.toAdminister(&r, mesh.ID{})
	if err != nil {
		return err
	}
	if old, taken := acc.state.Admin(r.Name); taken {
		return apitypes.Errorf(apitypes.Conflict, "admin.exists", "An administrator named %s already exists.", old.Name)
	}
	role, err := acc.role(r)
	if err != nil {
		return err
	}
	a := domain.Admin{ID: identity.NewID(), Name: r.Name}
	if err := acc.sealedAdmin(&a, r.Password); err != nil { // before anything is changed
		return err
	}
	// The role stays when the account seems to fail: it may be there all the same, and
	// without its role it could do everything.
	if err := acc.setRole(ctx, a.ID, role); err != nil {
		return err
	}
	err = acc.proposeSealed(ctx, func() (domain.Body, error) {
		err := acc.sealedAdmin(&a, r.Password)
		return &domain.CreateAdmin{Admin: a}, err
	})
	if err != nil || person == nil {
		return err
	}
	return acc.link(ctx, person, a.ID, r.MustChangePassword)
}

func (acc *Accounts) setRole(ctx context.Context, a mesh.ID, role string) error {
	key := roleKey(a)
	if key.Get(acc.state) == role {
		return nil
	}
	_, err := acc.h.Company.Propose(ctx, key.Command(role))
	return err
}

func (acc *Accounts) administrator(name string) (*domain.Admin, error) {
	if a, ok := acc.state.Admin(name); ok {
		return a, nil
	}
	return nil, apitypes.Errorf(apitypes.NotFound, "admin.unknown", "Administrator %s does not exist.", name)
}

// ChangeAdministrator changes an administrator's password, role, office or linked user. It handles
// the api.ChangeAdministrator operation.
func (acc *Accounts) ChangeAdministrator(ctx context.Context, r apitypes.AdministratorChange) error {
	if err := acc.h.Company.CheckCanAdminister(); err != nil {
		return err
	}
	old, err := acc.administrator(r.Name)
	if err != nil {
		return err
	}
	person, err := acc.toAdminister(&r, old.ID)
	if err != nil {
		return err
	}
	if r.User != nil {
		if err := acc.changePerson(ctx, old, person); err != nil || r.Password == "" && r.Role == "" && r.Office == "" {
			return err
		}
	}
	if r.Role != "" || r.Office != "" {
		role, err := acc.role(r)
		if err == nil && role != "" {
			err = acc.notLast(old)
		}
		if err == nil {
			err = acc.setRole(ctx, old.ID, role)
		}
		if err != nil || r.Password == "" {
			return err
		}
	}
	err = acc.setPassword(ctx, old, r.Password)
	if person = acc.LinkedUser(old.ID); err != nil || person == nil || !r.MustChangePassword {
		return err
	}
	return acc.link(ctx, person, old.ID, true)
}

func (acc *Accounts) setPassword(ctx context.Context, old *domain.Admin, password string) error {
	return acc.proposeSealed(ctx, func() (domain.Body, error) {
		a := domain.Admin{ID: old.ID}
		err := acc.sealedAdmin(&a, password)
		return &domain.SetAdminPassword{Admin: a.ID, Verifier: a.Verifier}, err
	})
}

// notLast returns an error for the last administrator of the mesh.
func (acc *Accounts) notLast(a *domain.Admin) error {
	if acc.Actor(a).Role != apitypes.CompanyAdmin ||
		slices.ContainsFunc(acc.state.Admins(), func(b *domain.Admin) bool {
			return b.ID != a.ID &&
				acc.Actor(b).Role == apitypes.CompanyAdmin
		}) {
		return nil
	}
	return apitypes.Errorf(apitypes.Conflict, "admin.last", "%s is the only company administrator. Add another one first.", a.Name)
}

// DeleteAdministrator deletes the named administrator account. It handles the
// api.DeleteAdministrator operation.
func (acc *Accounts) DeleteAdministrator(ctx context.Context, name string) error {
	if err := acc.h.Company.CheckCanAdminister(); err != nil {
		return err
	}
	a, err := acc.administrator(name)
	if err != nil {
		return err
	}
	if err := acc.notLast(a); err != nil {
		return err
	}
	if err := acc.changePerson(ctx, a, nil); err != nil {
		return err
	}
	if _, err := acc.h.Company.Propose(ctx, &domain.DeleteAdmin{ID: a.ID}); err != nil {
		return err
	}
	if key := credentials.AdminFactors.For(a.ID.String()); key.Get(acc.state) != "" {
		if _, err := acc.h.Company.Propose(ctx, key.Command("")); err != nil {
			return err
		}
	}
	// The tokens stopped working with the account. Removing them frees their room in the settings.
	if err := credentials.RevokeTokens(ctx, acc.h.Company, func(t credentials.Token) bool { return t.Admin == a.ID }); err != nil {
		return err
	}
	return acc.setRole(ctx, a.ID, "")
}
