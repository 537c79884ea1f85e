package preferences

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"posthouse/appliance/webapp/assistants"
	"posthouse/appliance/webapp/browsertest"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// oneAssistant implements Assistants for the colleague who was saved last.
type oneAssistant struct {
	mu  sync.Mutex
	all map[mesh.ID]assistants.Rights
}

func (a *oneAssistant) List(context.Context, *domain.User) (map[mesh.ID]assistants.Rights, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.all, nil
}

func (a *oneAssistant) Set(_ context.Context, _, assistant *domain.User, rights assistants.Rights) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.all = nil
	if rights.Calendar != "" || len(rights.Folders) > 0 || rights.SendsOnBehalf {
		a.all = map[mesh.ID]assistants.Rights{assistant.ID: rights}
	}
	return nil
}

func TestPartNameAnAssistant(t *testing.T) {
	s := openSite(t)
	s.office.AddUser("gita")
	s.pages.d.Assistants = &oneAssistant{}
	b := browsertest.Start(t)
	choose := func(field, option string) {
		b.Click(`[name="` + field + `"]`)
		b.Type(option + "\n")
	}
	inspect := func(name string) {
		b.Audit()
		if dir := os.Getenv("PICTURES"); dir != "" {
			b.Screenshot(filepath.Join(dir, name+".png"))
		}
	}

	b.Open(s.serve() + "/me?tab=calendar")
	b.Click(`a[href="/me?assistant="]`)
	choose("assistant", "gita")
	b.Click("button.main")
	choose("calendar", "Can edit,")
	choose("folder:INBOX", "Can view")
	b.Click("[name=send]")
	inspect("assistant-form")
	b.Click("button.main")
	for _, text := range []string{"gets my invitations", "Inbox: Can view", "on my behalf"} {
		b.WaitText(".device", text)
	}

	b.Phone()
	inspect("assistant-list")
	b.Click(".device a")
	b.WaitVisible("[name=send]:checked")
	b.Click("[name=remove]")
	b.WaitText("main", "No one has been added yet.")
}
