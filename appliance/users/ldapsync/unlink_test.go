package ldapsync

import (
	"slices"
	"testing"

	"posthouse/mesh/directory"
	"posthouse/mesh/domain"
)

func TestOfTwoMailboxesForOnePersonOfTheDirectoryTheNewOneKeepsTheLogIn(t *testing.T) {
	linked := func() *domain.User {
		return &domain.User{Attributes: map[string]string{EntryAttribute.Name: "company/7", loginAttribute.Name: "marek", "theme": "dark"}}
	}
	twin, back, another := linked(), linked(), linked()
	another.Attributes[EntryAttribute.Name] = "company/8"
	if UnlinkDuplicate(back, []*domain.User{another}); len(back.Attributes) != 3 {
		t.Errorf("who comes back alone has lost %v", back.Attributes)
	}
	if UnlinkDuplicate(back, []*domain.User{another, twin}); len(back.Attributes) != 1 ||
		back.Attributes["theme"] == "" || len(twin.Attributes) != 3 {
		t.Errorf("who comes back is %v, the twin %v", back.Attributes, twin.Attributes)
	}
}

func TestSyncKeepsWhatAnAdministratorChangedMeanwhile(t *testing.T) {
	c := &domain.UpdateUser{Aliases: &[]string{"deleted@company.test", "kept@company.test", "new@company.test"}, Disabled: new(false)}
	before := &directory.Mailbox{Aliases: []string{"deleted@company.test", "kept@company.test"}}
	keepLocalChanges(c, before, &domain.User{Aliases: []string{"kept@company.test"}, Disabled: true})
	if want := []string{"kept@company.test", "new@company.test"}; !slices.Equal(*c.Aliases, want) || !*c.Disabled {
		t.Errorf("got the aliases %v and disabled %v", *c.Aliases, *c.Disabled)
	}
}
