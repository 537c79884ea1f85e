package sharing_test

import (
	"strings"
	"testing"

	"posthouse/appliance/users/sharing"
	"posthouse/mailstore/access"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// What the first version wrote.
const foldersV1 = `{"version":1,"folders":[{"folder":7,"name":"Projects","members":["02000000000000000000000000000000"],` +
	`"readers":["03000000000000000000000000000000"]},{"folder":9,"name":"Bridge","readers":["02000000000000000000000000000000"]}]}`

func TestAFolderIsOpenToThoseWhoAreNamed(t *testing.T) {
	anna := &domain.User{ID: mesh.ID{1}, Attributes: map[string]string{sharing.FoldersAttribute.Name: foldersV1}}
	petr, karel, gone := &domain.User{ID: mesh.ID{2}}, &domain.User{ID: mesh.ID{3}}, &domain.User{ID: mesh.ID{3}, Disabled: true}
	projects, bridge := access.Grant{Folder: 7, Name: "Projects"}, access.Grant{Folder: 9, Name: "Bridge"}
	writes := projects
	writes.CanWrite = true
	state := domain.NewMachine()
	for _, x := range []struct {
		who  string
		u    *domain.User
		want []access.Grant
	}{
		{"a writer", petr, []access.Grant{writes, bridge}}, {"a reader", karel, []access.Grant{projects}}, {"who has left", gone, nil},
		{"the owner", anna, nil}, {"somebody else", &domain.User{ID: mesh.ID{4}}, nil},
	} {
		got := sharing.GrantsOf(state, x.u, anna)
		if len(got) != len(x.want) || len(got) > 0 && got[0] != x.want[0] {
			t.Errorf("%s may use %v, want %v", x.who, got, x.want)
		}
		// Offices that know whole shared mailboxes alone ask for this.
		if right := sharing.PermissionOf(state, x.u, anna); x.u != anna && right != sharing.NoAccess {
			t.Errorf("%s may do %d in the whole mailbox", x.who, right)
		}
	}
	if text, err := sharing.FormatFolders(sharing.FoldersOf(anna)); text != foldersV1 || err != nil {
		t.Errorf("%s, %v", text, err)
	}
	anna.Attributes[sharing.FoldersAttribute.Name] = strings.Replace(foldersV1, `"version":1`, `"version":2`, 1)
	if got := sharing.GrantsOf(state, petr, anna); got != nil {
		t.Errorf("what is newer opens %v", got)
	}
}
