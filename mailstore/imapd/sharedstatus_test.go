package imapd

import (
	"fmt"
	"testing"
)

func TestDeletedStorageOfASharedFolder(t *testing.T) {
	const message = "Subject: a\r\n\r\na\r\n"
	w := newWorld(t, Config{})
	w.share(false)
	w.put(w.folder("bob", "INBOX"), message, message, message)
	bob, ada := w.login("bob"), w.login("ada")
	bob.ok("SELECT INBOX")
	bob.ok(`STORE 1,3 +FLAGS (\Deleted)`)
	want := fmt.Sprintf("(DELETED-STORAGE %d)", 2*len(message))
	ada.has("STATUS Shared/info (DELETED-STORAGE)", want)
	ada.has(`LIST "" Shared/info RETURN (STATUS (DELETED-STORAGE))`, want)
}

func TestStatusHasTheModSeqOfASharedFolder(t *testing.T) {
	w := newWorld(t, Config{})
	w.share(false)
	folder := w.folder("bob", "INBOX")
	w.put(folder, "Subject: a\r\n\r\na\r\n")
	st, err := folder.Status()
	w.check(err)
	ada := w.login("ada")
	ada.has("STATUS Shared/info (HIGHESTMODSEQ)", fmt.Sprintf("(HIGHESTMODSEQ %d)", st.HighestModSeq))

	folders := w.shared[0].Folders(t.Context())
	if !folders[0].HasCondstore {
		t.Error("1.6 would report no mod-sequence for the folder")
	}
}

func TestParentOfASubscribedFolderGetsNoStatus(t *testing.T) {
	w := newWorld(t, Config{})
	w.enableACL()
	ada := w.loginNamed("ada")
	for _, command := range []string{"CREATE a", "CREATE a/b", "UNSUBSCRIBE a", "SUBSCRIBE a/b"} {
		ada.ok(command)
	}
	ada.returns(`LIST (SUBSCRIBED RECURSIVEMATCH) "" a RETURN (STATUS (MESSAGES) MYRIGHTS)`,
		`* LIST (\HasChildren) / a (CHILDINFO (SUBSCRIBED))`)
}
