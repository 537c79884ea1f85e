package move

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"posthouse/mailstore"
	"posthouse/mailstore/rows"
)

// handOverFolders is a handover to an office that has recorded the names of its folders.
func (h *home) handOverFolders(to *home, base Baseline, names map[uint32]string) {
	h.tb.Helper()
	h.must(exchange(noLimit, h.sender(h.box(), base), func(c *Conn) error {
		return AcceptHandover(h.tb.Context(), to.Deps, c, to.box(), Handover{
			Position:      base.Position,
			AcceptsFiling: base.AcceptsFiling,
			FolderNames:   names,
			Key:           "progress",
			Space:         "progress",
			Finish:        func(rows.Reader, HandoverResult) error { return nil },
		})
	}))
}

// changeFolders runs steps of the forms "FROM>TO", "-FOLDER" and "+FOLDER". The last adds a message named after the step.
func (h *home) changeFolders(steps string) {
	h.tb.Helper()
	for step := range strings.FieldsSeq(steps) {
		from, to, isRename := strings.Cut(step, ">")
		switch {
		case isRename:
			h.must(h.box().RenameFolder(h.tb.Context(), from, to))
		case step[0] == '-':
			h.must(h.box().DeleteFolder(h.tb.Context(), step[1:]))
		default:
			h.append(step[1:], step)
		}
	}
}

func TestFoldersFollowTheFormerHome(t *testing.T) {
	// The mailbox starts with the messages a in A, x in A/X and b in B. want lists the folders, each with its messages.
	for name, test := range map[string]struct{ there, here, want string }{
		"renamed":                       {"A>C", "", "B=b C=a C/X=x"},
		"renamed at both":               {"A>C", "A>D", "B=b D=a D/X=x"},
		"renamed, with new mail here":   {"B>C", "+B", "A=a A/X=x C=b,+B"},
		"parent here, subfolder there":  {"A/X>A/Y +A/N", "A>D", "B=b D=a D/N=+A/N D/Y=x"},
		"moved to a new parent":         {"B>N/B", "", "A=a A/X=x N= N/B=b"},
		"old name used again":           {"B>C +B", "", "A=a A/X=x B=+B C=b"},
		"renamed to a name that's free": {"B>C A>B", "", "B=a B/X=x C=b"},
		"name taken here":               {"B>C", "+C", "A=a A/X=x B=b C=+C"},
		"swapped":                       {"B>T A>B T>A", "", "A=a A/X=x B=b"},
		"removed":                       {"-A/X -A", "", "B=b Trash=a,x"},
		"removed, with new mail here":   {"-A/X -A", "+A/X", "A= A/X=+A/X B=b Trash=a,x"},
		"removed, and renamed here":     {"-B", "B>C", "A=a A/X=x C= Trash=b"},
		"removed and replaced":          {"-B A>B", "", "B=a B/X=x Trash=b"},
		"removed and created again":     {"-B +B", "", "A=a A/X=x B=+B Trash=b"},
		"trashed":                       {"A>Trash/A", "", "B=b Trash/A=a Trash/A/X=x"},
		"trashed, with new mail here":   {"A>Trash/A", "+A/X", "A=a A/X=x,+A/X B=b"},
		"trashed, with a folder here":   {"A>Trash/A", "B>A/B", "A=a A/B=b A/X=x"},
		"new parent trashed here":       {"B>A/B", "A>Trash/A", "A= A/B=b Trash/A=a Trash/A/X=x"},
	} {
		t.Run(name, func(t *testing.T) {
			former := firstHome(t)
			standard := former.box().FolderNames()
			former.append("A", "a")
			former.append("A/X", "x")
			former.append("B", "b")
			current, base := former.takenOver()
			names := current.box().FolderNames()
			former.changeFolders(test.there)
			current.changeFolders(test.here)

			for range 2 {
				former.handOverFolders(current, base, names)
				subjects := map[string][]string{}
				for id, name := range current.box().FolderNames() {
					if standard[id] == "" {
						subjects[name] = nil
					}
				}
				current.each(func(name string, _ *mailstore.Folder, m *mailstore.Message) {
					subjects[name] = append(subjects[name], m.Structure.Envelope.Subject)
				})
				slices.Sort(subjects["Trash"])

				var got []string
				for _, name := range slices.Sorted(maps.Keys(subjects)) {
					got = append(got, name+"="+strings.Join(subjects[name], ","))
				}
				if diff := cmp.Diff(strings.Fields(test.want), got); diff != "" {
					t.Errorf("the folders differ (-want +got):\n%s", diff)
				}
			}
			current.must(current.Store.Check())
		})
	}
}

func TestRenamedFolderStaysSubscribedAndIsRenamedOnce(t *testing.T) {
	former := firstHome(t)
	former.append("Old", "a")
	current, base := former.takenOver()
	names := current.box().FolderNames()
	former.changeFolders("Old>Parent/New")
	former.handOverFolders(current, base, names)
	for _, f := range current.box().Folders() {
		if f.Name == "Old" || strings.HasPrefix(f.Name, "Parent") && !f.Subscribed {
			t.Errorf("the mailbox lists %+v", f)
		}
	}

	current.changeFolders("Parent/New>Old")
	former.handOverFolders(current, base, names)
	current.check("Old: a")
}

func TestFoldersStayWithoutTheFiling(t *testing.T) {
	former := firstHome(t)
	former.changeFolders("+A +B")
	current, base := former.takenOver()
	base.AcceptsFiling = false
	former.changeFolders("A>C -B")
	former.handOverFolders(current, base, current.box().FolderNames())
	current.check("A: +A", "B: +B")
}

func TestRecoveredMailFollowsTheFormerHome(t *testing.T) {
	former := homeWith(t, "recovered", "left alone", "deleted here")
	former.remove("recovered")
	deleted, err := former.box().Deleted()
	former.must(err)
	former.remove("left alone")
	current, base := former.takenOver()

	archive, err := former.box().Folder("Archive")
	former.must(err)
	_, err = archive.Restore(t.Context(), deleted)
	former.must(err)
	former.move("deleted here", "Archive")
	current.remove("deleted here")

	former.handOver(current, base, HandoverResult{Filing: Filing{Refiled: 1}})
	current.check("Archive: recovered", "deleted: left alone", "deleted: deleted here")
}
