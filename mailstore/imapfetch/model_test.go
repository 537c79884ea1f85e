package imapfetch_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/imapfetch"
)

// TestMergeMatchesModel lets the source and the user act at random between runs that lose connections and crash, and checks
// the mailbox after each complete run. MERGE_SEEDS sets the number of seeds.
func TestMergeMatchesModel(t *testing.T) {
	seeds, err := strconv.Atoi(os.Getenv("MERGE_SEEDS"))
	if err != nil {
		seeds = 40
	}
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newModel(t, seed)
				for range 20 {
					m.round()
				}
			})
		})
	}
}

// model knows what has happened to each message. The result of a merge must not depend on which runs were interrupted, so each
// flag of a message, and each folder name, is changed by only the side that changes it first.
type model struct {
	*migration
	random  *rand.Rand
	isGmail bool
	stories map[string]*story // by subject
	// The source's folders that the user has renamed or deleted, and those that the source has renamed.
	renamedByUser   map[*fakeFolder]string
	deletedByUser   map[*fakeFolder]bool
	renamedBySource map[*fakeFolder]bool
	isImported      map[*fakeFolder]bool // by a complete run
	names           int
	history         []string
}

// story is what has happened to one message.
type story struct {
	wasImported bool
	wasCopied   bool // at the source; the user leaves it alone then
	isUnknown   bool // one of several copies went with a folder that the user deleted
	isDeleted   bool // by the user
	movedTo     string
	userFlags   map[string]bool
	sourceFlags map[string]bool // that the source has changed
}

func (s *story) isTouched() bool { return s.isDeleted || s.movedTo != "" || len(s.userFlags) > 0 }

const allMail = "[Gmail]/All Mail"

var modelFlags = []string{`\Seen`, `\Answered`, `\Flagged`, "$Work"}

func newModel(t *testing.T, seed uint64) *model {
	m := &model{
		migration: newMigration(t), random: rand.New(rand.NewPCG(seed, 0)), isGmail: seed%4 == 3, stories: map[string]*story{},
		isImported:    map[*fakeFolder]bool{},
		renamedByUser: map[*fakeFolder]string{}, deletedByUser: map[*fakeFolder]bool{}, renamedBySource: map[*fakeFolder]bool{},
	}
	if seed%8 == 3 {
		m.source.extensions = " X-GM-EXT-1"
	}
	m.source.hasCondstore, m.source.sameValidity = m.random.IntN(2) == 0, m.random.IntN(4) == 0
	m.source.folder(m.newName())
	if m.isGmail {
		m.source.folder(allMail).attributes = `\All`
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(strings.Join(m.history, "\n"))
		}
	})
	return m
}

func pick[T any](r *rand.Rand, all []T) T { return all[r.IntN(len(all))] }

func (m *model) newName() string { m.names++; return fmt.Sprint("F", m.names) }

func (m *model) log(words ...any) {
	m.history = append(m.history, strings.TrimSpace(fmt.Sprintln(words...)))
}

func subjectOf(x *fakeMessage) string { return strings.SplitN(x.text, "\r\n", 3)[1][len("Subject: "):] }

func (m *model) labels() []*fakeFolder {
	return slices.DeleteFunc(slices.Clone(m.source.folders), func(f *fakeFolder) bool { return f.name == allMail })
}

// instances returns the source's messages with a subject, or all of them.
func (m *model) instances(subject string) (out []*fakeMessage) {
	for _, f := range m.source.folders {
		for _, x := range f.messages {
			if subject == "" || subjectOf(x) == subject {
				out = append(out, x)
			}
		}
	}
	return out
}

func (m *model) round() {
	for range m.random.IntN(8) {
		m.sourceActs()
	}
	for range m.random.IntN(3) {
		m.userActs()
	}
	if m.random.IntN(20) == 0 {
		m.log("the store is renewed")
		m.must(m.store.Renew(m.t.Context()))
	}
	m.source.cut, m.source.intercept = nil, nil
	if m.random.IntN(2) == 0 {
		m.source.cut = func(size int) int {
			if m.random.IntN(8) == 0 {
				return m.random.IntN(size)
			}
			return size
		}
	}
	willCrash := m.random.IntN(3) == 0
	if willCrash {
		m.untilCrash = 1 + m.random.IntN(8)
	}
	m.log("sync, crashing:", willCrash)
	r, err := m.trySync(imapfetch.ApplyDeletions)
	m.log(r.Copied, "copied,", r.Moved, "moved,", r.Deleted, "deleted:", err)
	for _, x := range m.localMessages() {
		m.stories[x.subject].wasImported = true
	}
	if err != nil {
		if !willCrash {
			m.t.Fatal(err)
		}
		return
	}
	m.check(r)
	for _, f := range m.source.folders {
		m.isImported[f] = true
	}
	before := m.j.Applied()
	if r = m.sync(imapfetch.HoldDeletions); m.j.Applied() != before || m.source.bodies > 0 {
		m.t.Fatalf("a run without changes wrote %d records and downloaded %d messages: %+v", m.j.Applied()-before, m.source.bodies, r)
	}
}

func (m *model) sourceActs() {
	s, f := m.source, pick(m.random, m.labels())
	switch action := m.random.IntN(20); {
	case action < 6 || len(m.instances("")) == 0:
		// Few dates and sizes, so that different messages often have the same.
		x := sample(fmt.Sprintf("m%03d", len(m.stories)), pick(m.random, []int{10, 5000}), modelFlags[:m.random.IntN(2)]...)
		x.date = x.date.Add(time.Duration(m.random.IntN(3)) * time.Second)
		m.stories[subjectOf(&x)] = &story{userFlags: map[string]bool{}, sourceFlags: map[string]bool{}}
		if s.add(f.name, x); m.isGmail {
			s.add(allMail, x)
		}
		m.log("source: new", subjectOf(&x), "in", f.name)
	case action < 16:
		m.sourceChangesMessage(pick(m.random, m.instances("")), f)
	case action == 16:
		m.log("source: new folder", s.folder(m.newName()).name)
	case action == 17 && !s.sameValidity:
		f = pick(m.random, s.folders)
		s.renumber(f)
		m.log("source: renumbered", f.name)
	case f.name == "INBOX":
	case action == 18 && m.renamedByUser[f] == "" && !m.deletedByUser[f]:
		old := f.name
		f.name, m.renamedBySource[f] = m.newName(), true
		m.log("source: renamed", old, "to", f.name)
	case action == 19:
		s.deleteFolder(f.name)
		m.log("source: deleted folder", f.name)
	}
}

func (m *model) sourceChangesMessage(x *fakeMessage, to *fakeFolder) {
	s, subject := m.source, subjectOf(x)
	st, from := m.stories[subject], s.folderOf(x).name
	hasLabel := len(m.instances(subject)) > 1
	switch action := m.random.IntN(10); {
	case action < 3:
		flag := pick(m.random, modelFlags)
		if _, isUsers := st.userFlags[flag]; isUsers {
			return
		}
		flags := slices.DeleteFunc(slices.Clone(x.flags), func(f string) bool { return f == flag })
		if st.sourceFlags[flag] = true; len(flags) == len(x.flags) {
			flags = append(flags, flag)
		}
		for _, o := range m.instances(subject) {
			s.setFlags(o, flags...)
		}
		m.log("source: flags of", subject, flags)
	case action < 7 && from != allMail:
		s.move(x, to.name)
		m.log("source: moved", subject, "from", from, "to", to.name)
	case action < 8 && (!st.isTouched() || from == allMail && !hasLabel):
		st.wasCopied = st.wasCopied || from != allMail || hasLabel
		s.add(to.name, *x)
		m.log("source: copied", subject, "to", to.name)
	case action >= 8 && from == allMail:
		for _, o := range m.instances(subject) {
			s.expunge(o)
		}
		m.log("source: deleted", subject, "everywhere")
	case action >= 8:
		s.expunge(x)
		m.log("source: deleted", subject, "from", from)
	}
}

func (m *model) userActs() {
	all := m.localMessages()
	if len(all) == 0 {
		return
	}
	x, f := pick(m.random, all), pick(m.random, m.labels())
	st := m.stories[x.subject]
	mayChangeFolder := f.name != "INBOX" && m.isImported[f] && !m.renamedBySource[f] && m.renamedByUser[f] == "" && !m.deletedByUser[f]
	switch action := m.random.IntN(12); {
	case action == 0 && mayChangeFolder:
		m.renamedByUser[f] = "Renamed " + f.name
		m.must(m.box.RenameFolder(m.t.Context(), f.name, m.renamedByUser[f]))
		m.log("user: renamed", f.name)
	case action == 1 && mayChangeFolder:
		for _, o := range all {
			if st := m.stories[o.subject]; o.folderName == f.name {
				st.isDeleted, st.isUnknown = true, st.wasCopied
			}
		}
		m.deletedByUser[f] = true
		m.must(m.box.DeleteFolder(m.t.Context(), f.name))
		m.log("user: deleted folder", f.name)
	case st.wasCopied || x.folderName == imapfetch.DeletedFolder:
	case action < 6:
		st.movedTo = pick(m.random, []string{"Mine", "Trash"})
		m.userMoves(x, st.movedTo)
		m.log("user: moved", x.subject, "to", st.movedTo)
	case action < 8:
		st.isDeleted = true
		m.userDeletes(x)
		m.log("user: deleted", x.subject)
	default:
		flag, op := pick(m.random, modelFlags), mailstore.FlagsAdd
		if st.sourceFlags[flag] {
			return
		}
		if st.userFlags[flag] = !slices.Contains(x.Flags, mailstore.Flag(flag)); !st.userFlags[flag] {
			op = mailstore.FlagsRemove
		}
		m.userFlags(x, op, mailstore.Flag(flag))
		m.log("user: flag", flag, "of", x.subject, st.userFlags[flag])
	}
}

func (m *model) check(r imapfetch.Result) {
	local := map[string][]localMessage{}
	for _, x := range m.localMessages() {
		local[x.subject] = append(local[x.subject], x)
	}
	for _, subject := range slices.Sorted(maps.Keys(m.stories)) {
		if problem := m.checkMessage(m.stories[subject], m.instances(subject), local[subject]); problem != "" {
			m.t.Fatalf("%s: %s", subject, problem)
		}
	}
	for _, f := range r.Folders {
		n := len(m.source.folder(f.Source).messages)
		for _, x := range m.source.folder(f.Source).messages {
			isLabeled := func(label *fakeFolder) bool {
				return label.name != allMail && slices.ContainsFunc(label.messages, func(o *fakeMessage) bool { return o.text == x.text })
			}
			if f.Source == allMail && slices.ContainsFunc(m.source.folders, isLabeled) {
				n--
			}
		}
		if f.AtSource != n || f.Imported != n {
			m.t.Fatalf("the result for a folder of %d messages is %+v", n, f)
		}
	}
	for f := range m.renamedByUser {
		if _, err := m.box.Folder(f.name); err == nil {
			m.t.Fatalf("folder %s was created again", f.name)
		}
	}
}

func (m *model) checkMessage(st *story, instances []*fakeMessage, copies []localMessage) (problem string) {
	var got, want []string
	for _, c := range copies {
		got = append(got, c.folderName)
	}
	isAnywhere := false
	for _, x := range instances {
		switch f := m.source.folderOf(x); {
		case f.name == allMail && len(instances) == 1:
			want = append(want, "Archive")
		case f.name == allMail:
		case m.renamedByUser[f] != "":
			want = append(want, m.renamedByUser[f])
		default:
			want, isAnywhere = append(want, f.name), isAnywhere || m.deletedByUser[f] // old mail does not bring the folder back
		}
	}
	isKept := false
	for flag, isSet := range st.userFlags {
		isKept = isKept || isSet && flag != `\Seen`
	}
	switch {
	case st.isUnknown:
		return ""
	case st.isDeleted:
		want, isAnywhere = nil, false
	case st.movedTo != "":
		want, isAnywhere = []string{st.movedTo}, false
	case st.wasCopied: // copies that were deleted before the last one may have been dropped
		if got = slices.DeleteFunc(got, func(name string) bool { return name == imapfetch.DeletedFolder }); st.wasImported && len(copies) == 0 {
			return "no copy is left"
		}
	case len(instances) == 0 && isKept:
		want, isAnywhere = []string{"any folder"}, true
	case len(instances) == 0 && st.wasImported:
		want = []string{imapfetch.DeletedFolder}
		isAnywhere = len(st.userFlags) > 0 // it may have been kept for a flag that the user has removed since
	}
	slices.Sort(got)
	slices.Sort(want)
	if len(got) != len(want) || !isAnywhere && !slices.Equal(got, want) {
		return fmt.Sprintf("it is in %q, want %q", got, want)
	}
	for _, c := range copies {
		for _, flag := range modelFlags {
			isSet, isUsers := st.userFlags[flag]
			if !isUsers && (len(instances) == 0 || c.folderName == imapfetch.DeletedFolder) {
				continue
			}
			if !isUsers {
				isSet = slices.Contains(instances[0].flags, flag)
			}
			if slices.Contains(c.Flags, mailstore.Flag(flag)) != isSet {
				return fmt.Sprintf("it has the flags %v, but %s should be %v", c.Flags, flag, isSet)
			}
		}
	}
	return ""
}
