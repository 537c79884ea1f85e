package setting

import (
	"iter"

	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Attribute is a text of at most 4 KiB that is stored with a user, room, shared mailbox or mailing list. The text "" means that
// it is absent. Its declaration documents the stored format, so neither the name nor the format may change after a release.
type Attribute struct {
	// Name ends with a dot if a user can have several, which For selects.
	Name  string
	Label Label
	Level uint32 // as for a Key
	Merge Merge
}

func (a Attribute) declaration() Declaration {
	return Declaration{Kind: KindAttribute, Name: a.Name, Label: a.Label, Level: a.Level, Merge: a.Merge}
}

// For returns the attribute whose name is Name followed directly by suffix.
func (a Attribute) For(suffix string) Attribute {
	a.Name += suffix
	return a
}

// Of returns a user's text.
func (a Attribute) Of(u *domain.User) string { return u.Attributes[a.Name] }

// All returns each suffix that a user has for the attribute, in order, with its text.
func (a Attribute) All(u *domain.User) iter.Seq2[string, string] {
	return withPrefix(u.Attributes, a.Name)
}

// Command returns the command that stores a user's text. Use EditUser if the text derives from a stored one.
func (a Attribute) Command(user mesh.ID, text string) *domain.UpdateUser {
	return &domain.UpdateUser{User: user, Attributes: map[string]string{a.Name: text}}
}

// CountAttributes returns the number of a user's attributes, which the domain state limits.
func CountAttributes(u *domain.User) int { return len(u.Attributes) }
