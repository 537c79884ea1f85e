package access

import (
	"errors"
	"fmt"
	"testing"

	"posthouse/mailstore"
	"posthouse/mailstore/labels"
	"posthouse/mailstore/rows"
)

func wantLabels(t *testing.T, mail Mail, want string) {
	t.Helper()
	var titles []string
	for _, l := range OwnLabels(valueOf(mail.Folders(t.Context()))).Listed() {
		titles = append(titles, l.Title("en"))
	}
	if got := fmt.Sprint(titles); got != want {
		t.Errorf("the labels are %s, want %s", got, want)
	}
}

func TestLabelsAtAnotherOffice(t *testing.T) {
	ctx := t.Context()
	m := newMarkedMailbox(t)
	m.s.d.LabelRows = m.rows
	h := newHome(t, 1<<20)
	h.serve(m.Mailbox)
	remote := h.client()

	inInbox := addMessage(t, m, inbox, simple("a"), testDate, "vip", "NonJunk").ID
	inTrash := addMessage(t, m, `\Trash`, simple("b"), testDate, "VIP", "$label3").ID
	wantLabels(t, remote, "[Personal VIP]")

	state := valueOf(m.Wait(ctx, 0))
	l := valueOf(remote.ChangeLabel(ctx, "", labels.Label{Keyword: "vip", Name: "Zákazník", Color: 3}))
	row := string(valueOf(m.rows.Get("rules/" + m.Box.ID().String() + "/webmail/labels")))
	if row != `[{"keyword":"vip","name":"Zákazník","color":3}]` || valueOf(m.Wait(ctx, 0)) != state {
		t.Errorf("renaming changed a folder, or stored %s", row)
	}
	if _, err := remote.ChangeLabel(ctx, "", labels.Label{Keyword: "vip", Name: "Personal"}); !errors.Is(err, labels.ErrExists) {
		t.Errorf("taking another label's name: %v", err)
	}

	granted := m.WithGrants(func() []Grant { return []Grant{{Folder: inInbox.Folder, CanWrite: true}} })
	wantLabels(t, granted, "[Zákazník]")
	l.IsDeleted = true
	for _, mail := range []Mail{granted, ReadOnly(m)} {
		if _, err := mail.ChangeLabel(ctx, inbox, l); !errors.Is(err, ErrForbidden) {
			t.Errorf("%T deletes a label: %v", mail, err)
		}
	}

	valueOf(remote.ChangeLabel(ctx, "", l))
	m.wantFlags(inInbox, "NonJunk")
	m.wantFlags(inTrash, "$label3")
	wantLabels(t, remote, "[Personal]")

	backup := DecodeLabels([]byte(`[{"keyword":"VIP"},{"keyword":"\\Deleted"},{"keyword":"x","name":"Lost"}]`))
	must(t, m.rows.Update(ctx, markSpace, func(tx *rows.Tx) error { return MergeLabels(tx, m.Box.ID(), backup, false) }))
	wantLabels(t, remote, "[Lost Personal]")
}

func TestEditedDraftKeepsItsLabels(t *testing.T) {
	m := newMarkedMailbox(t)
	first := valueOf(m.SaveDraft(t.Context(), newMessage(simple("a"), "VIP"), ID{}))
	second := valueOf(m.SaveDraft(t.Context(), newMessage(simple("b")), first))
	m.wantFlags(second, mailstore.Seen, mailstore.Draft, "VIP")
}

func TestMoveKeepsLabelsInAFullFolder(t *testing.T) {
	m, other := newMarkedMailbox(t), newMarkedMailbox(t)
	var keywords []mailstore.Flag
	for i := range mailstore.MaxKeywords {
		keywords = append(keywords, mailstore.Flag(fmt.Sprint("k", i)))
	}
	addMessage(t, other, inbox, simple("full"), testDate, keywords...)
	id := addMessage(t, m, inbox, simple("a"), testDate, "k1", "VIP").ID

	for _, folder := range []string{"Archive", "Trash", "Junk"} {
		addMessage(t, m, folder, simple("full"), testDate, keywords...)
		id = moveMessage(t, m, id, folder)
		m.wantFlags(id, "k1", "VIP")

		found := valueOf(m.SearchIDs(t.Context(), folder, Query{WithFlags: []mailstore.Flag{"vip"}}, 10))
		if len(found) != 1 || found[0].ID != id {
			t.Errorf("a search of %s for the label finds %v", folder, found)
		}
	}
	other.wantFlags(valueOf(CopyBetween(t.Context(), m, other, []ID{id}, inbox))[0], "k1", "VIP")

	other.s.d.LabelRows = other.rows
	valueOf(other.ChangeLabel(t.Context(), "", labels.Label{Keyword: "VIP", IsDeleted: true}))
	if found := valueOf(other.SearchIDs(t.Context(), inbox, Query{WithFlags: []mailstore.Flag{"VIP"}}, 10)); len(found) > 0 {
		t.Errorf("a deleted label stays on %v", found)
	}
}

func TestDeletedLabelLeavesAFolderThatNoLongerListsIt(t *testing.T) {
	m := newMarkedMailbox(t)
	m.s.d.LabelRows = m.rows
	addWithNewKeywords := func(prefix int) {
		var keywords []mailstore.Flag
		for i := range mailstore.MaxKeywords {
			keywords = append(keywords, mailstore.Flag(fmt.Sprint("k", prefix, "-", i)))
		}
		addMessage(t, m, inbox, simple("full"), testDate, keywords...)
	}
	addWithNewKeywords(0)
	id := addMessage(t, m, inbox, simple("a"), testDate, "VIP", "k0-0").ID
	for i := range 5 {
		addWithNewKeywords(i + 1)
	}
	if HasFlag(keywordsOf(m.Box.Folder(inbox)), "VIP") {
		t.Fatal("the folder still lists the label")
	}

	valueOf(m.ChangeLabel(t.Context(), "", labels.Label{Keyword: "VIP", IsDeleted: true}))
	m.wantFlags(id, "k0-0")
}
