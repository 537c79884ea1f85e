package i18n

import "testing"

func TestFolderNamesAreLocalized(t *testing.T) {
	cs := ByCode("cs")
	for _, c := range []struct{ name, use, want string }{
		{"INBOX", "", "Doručené"}, {"Gelöschte", `\Trash`, "Koš"}, {"Trash", "", "Trash"}, {"Restored", "", "Obnovené"},
		{"Restored/Trash/2026", "", "Obnovené/Koš/2026"}, {"Restored/INBOX", "", "Obnovené/Doručené"},
		{"Restored/Offers", "", "Obnovené/Offers"}, {"Offers/Restored", "", "Offers/Restored"},
		{"Snoozed", "", "Odložené"}, {"Scheduled", "", "Naplánované"}, {"Templates/Sales", "", "Šablony/Sales"},
		{"Templates 2", "", "Templates 2"},
	} {
		if got := cs.FolderName(c.name, c.use); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}
