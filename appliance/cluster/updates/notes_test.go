package updates

import (
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/cluster/updates/updatefile/updatefiletest"
	"posthouse/appliance/core/apitypes"
)

func TestReleaseNotesArePlainAndBounded(t *testing.T) {
	got := releaseNotes("## 1.6\n- [What if?](docs/whatif.md) and `posthouse whatif` are **new**.\n  They need [no] setup.\n\n- <b>\n")
	if want := []string{"What if? and posthouse whatif are new. They need [no] setup.", "<b>"}; !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}

	const line = "- A whole line.\n"
	got = releaseNotes("- First.\n" + strings.Repeat(line, maxNotesBytes))
	if last := got[len(got)-2:]; len(got) > maxNotesBytes/len(line)+2 || !slices.Equal(last, []string{"A whole line.", moreNotes}) {
		t.Errorf("%d notes end with %q", len(got), last)
	}
}

func FuzzReleaseNotes(f *testing.F) {
	f.Add("  continued\n- [a](b) `c`\n# d")
	f.Add(strings.Repeat("ř", maxNotesBytes))
	f.Fuzz(func(t *testing.T, text string) {
		joined := strings.Join(releaseNotes(text), "")
		if len(joined) > maxNotesBytes+len(moreNotes) || strings.Contains(joined, "\n") {
			t.Errorf("got %q", joined)
		}
	})
}

func TestNotesOfAnUploadAppearOnlyOnceRootHasVerifiedIt(t *testing.T) {
	publisher := updatefiletest.NewPublisher(t)
	o, u := newOfficeWithKey(t, publisher.Key)
	o.write(t, "/run/posthouse-update/look", "step done\nnewest 0.2\n")
	o.write(t, "/run/posthouse-update/news", "- Of an earlier file.\n")
	_, err := u.upload(t.Context(), apitypes.UpdateChunk{Data: publisher.File("0.2", "amd64", nil), IsLast: true})
	must(t, err)
	_, err = u.copyFile(t.Context())
	must(t, err)
	if is, err := u.officeUpdate(t.Context()); err != nil || is.ReleaseNotes != nil {
		t.Errorf("before the check: %+v, %v", is, err)
	}

	o.write(t, "/run/posthouse-update/look", statusFile("done", night.Add(time.Minute)))
	o.write(t, "/run/posthouse-update/news", "- Of this file.\n")
	if is, err := u.officeUpdate(t.Context()); err != nil || !slices.Equal(is.ReleaseNotes, []string{"Of this file."}) {
		t.Errorf("after the check: %+v, %v", is, err)
	}
}
