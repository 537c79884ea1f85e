package sharing

import (
	"net/mail"
	"slices"
	"strings"

	"posthouse/appliance/core/setting"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

var (
	// OnBehalfAttribute lists the IDs of the users who may send on behalf of a user, separated by commas.
	OnBehalfAttribute = setting.Attribute{Name: "shared.on-behalf",
		Label: setting.Label{Name: "permissions to send on behalf", Show: showMembers}}
	// IsOnBehalfOff forbids sending on behalf of a colleague. The users' permissions stay stored.
	IsOnBehalfOff = setting.Key[bool]{Name: "send-on-behalf", Codec: setting.Flag("off"),
		Label: setting.Label{Name: "setting for sending on behalf", Sentences: map[string]string{
			"off": "Turned off sending on behalf", "none": "Turned on sending on behalf"}}}
)

var withAssistants = domain.Select(func(u *domain.User) bool { return OnBehalfAttribute.Of(u) != "" })

// Managers returns the users who have allowed someone to send on their behalf.
func Managers(state *domain.Machine) []*domain.User { return state.Selected(withAssistants) }

// AssistantsOf returns the users whom manager has allowed to send on her behalf, whether or not they can do so now.
func AssistantsOf(manager *domain.User) []mesh.ID { return idsOf(OnBehalfAttribute.Of(manager)) }

// FormatIDs returns a list of users or groups as the text of an attribute.
func FormatIDs(ids []mesh.ID) string {
	var all []string
	for _, id := range ids {
		all = append(all, id.String())
	}
	return strings.Join(all, ",")
}

// CanSendOnBehalf reports whether assistant may send on behalf of manager now. Both must be able to sign in, so the right
// ends with either one's offboarding.
func CanSendOnBehalf(state *domain.Machine, assistant, manager *domain.User) bool {
	if assistant.Disabled || manager.Disabled || IsOnBehalfOff.Get(state) {
		return false
	}
	return slices.Contains(AssistantsOf(manager), assistant.ID)
}

// ManagerAt returns the owner of an address, provided that the user may send on the owner's behalf, but not as that address.
func ManagerAt(state *domain.Machine, userID mesh.ID, a mesh.Address) (*domain.User, bool) {
	if CanSendFrom(state, userID, a) {
		return nil, false
	}
	r := state.Resolve(a)
	if r.Kind != domain.Inside || r.Expanded {
		return nil, false
	}

	manager, exists := state.User(r.Recipients[0].User)
	if !exists || !state.MaySend(manager.ID, a) { // she may only be the address's catch-all recipient
		return nil, false
	}
	assistant, exists := state.User(userID)
	if !exists || !CanSendOnBehalf(state, assistant, manager) {
		return nil, false
	}
	return manager, true
}

// CanSubmitFrom reports whether a user may send as an address or on behalf of its owner.
func CanSubmitFrom(state *domain.Machine, userID mesh.ID, a mesh.Address) bool {
	if CanSendFrom(state, userID, a) {
		return true
	}
	_, isOnBehalf := ManagerAt(state, userID, a)
	return isOnBehalf
}

// SenderOnBehalf implements intake.OnBehalfFunc.
func SenderOnBehalf(state *domain.Machine, login string, author mesh.Address) *mail.Address {
	u, exists := state.Login(login)
	if !exists {
		return nil
	}
	if _, isOnBehalf := ManagerAt(state, u.ID, author); !isOnBehalf {
		return nil
	}
	return &mail.Address{Name: u.Name, Address: u.Address}
}

// CopiesForManagers returns the recipients that file a submitted message in the Sent folders of the colleagues on whose behalf it is
// sent. authors is its From field.
func CopiesForManagers(state *domain.Machine, env *transport.Envelope, authors []mime.Address) (copies []transport.Recipient) {
	u, exists := state.Login(env.Login)
	if !exists || env.Origin != transport.OriginSubmission {
		return nil
	}
	for _, author := range parseAuthors(authors) {
		if manager, isOnBehalf := ManagerAt(state, u.ID, author); isOnBehalf {
			copies = append(copies, SentCopyRecipient(manager))
		}
	}
	return copies
}

// IsAuthor reports whether a From field has an address of a user.
func IsAuthor(state *domain.Machine, u *domain.User, authors []mime.Address) bool {
	return slices.ContainsFunc(parseAuthors(authors), func(author mesh.Address) bool { return state.MaySend(u.ID, author) })
}

func parseAuthors(list []mime.Address) (authors []mesh.Address) {
	for _, a := range list {
		if author, err := mesh.ParseAddress(a.Mailbox + "@" + a.Host); err == nil {
			authors = append(authors, author)
		}
	}
	return authors
}
