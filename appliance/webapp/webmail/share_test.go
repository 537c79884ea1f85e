package webmail

import "testing"

func TestShareFolder(t *testing.T) {
	server, mail, _ := newWebmail(t)
	if err := mail.CreateFolder(t.Context(), "Projects"); err != nil {
		t.Fatal(err)
	}
	client := newFormClient(t, server)
	client.open("/webmail/folders?folder=Projects").wantText("/webmail/share?folder=Projects")
	client.open("/webmail/share?folder=Projects").wantText("No one has been added yet.")
	client.press("/webmail/share", "folder", "Projects", "who", "karel", "may", "read").wantText("Select a colleague from the list.")
	client.press("/webmail/share", "folder", "Projects", "who", "maly", "may", "read").wantText("Petr Malý <small>Can view</small>")
	client.open("/webmail/folders").wantText(`<em class="tag">shared</em>`)
	client.press("/webmail/share", "folder", "Projects", "who", "petr@company.test", "may", "").wantText("No one has been added yet.")
	for _, folder := range []string{"Trash", "Drafts", "Nowhere"} {
		client.open("/webmail/share?folder=" + folder).wantText("This folder no longer exists.")
	}
}
