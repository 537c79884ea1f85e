package phonetest

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"posthouse/appliance/webapp/activesync/wbxml"
)

// Unpacked returns a directory in which .ci/tools has unpacked Debian packages, or "" if it has not.
func Unpacked(name string) string {
	cache, _ := os.UserCacheDir() // without one, Stat fails
	dir := filepath.Join(cache, "posthouse", name)
	if _, err := os.Stat(dir); err != nil {
		return ""
	}
	return dir
}

var startTag = regexp.MustCompile(`<([\w-]+)[ />]`)

// olderNames turns libwbxml's lowercase names, some of which follow early specifications, and ours into the same form.
var olderNames = strings.NewReplacer("recurrence_", "", "attendee_email", "email", "attendee_name", "name", "exception_deleted", "deleted",
	"flagstatus", "status", "telephone", "phone", "address", "", "ihs", "rights", "_", "", "-", "")

// checkWithLibWBXML fails unless libwbxml reads the same elements from a document. It needs ".ci/tools wbxml".
func checkWithLibWBXML(t testing.TB, document []byte, root *wbxml.Node) {
	dir := Unpacked("wbxml")
	if dir == "" {
		return
	}
	libraries, _ := filepath.Glob(dir + "/usr/lib/*-linux-gnu") // the pattern is valid
	decoder := exec.Command(dir+"/usr/bin/wbxml2xml", "-l", "ACTIVESYNC", "-o", "-", "-")
	decoder.Env = []string{"LD_LIBRARY_PATH=" + strings.Join(libraries, ":")}
	decoder.Stdin = bytes.NewReader(document)
	text, err := decoder.Output()
	var theirs strings.Builder
	for _, tag := range startTag.FindAllSubmatch(text, -1) {
		fmt.Fprintf(&theirs, "%s ", tag[1])
	}
	ours := namesIn(root)
	if err != nil || olderNames.Replace(strings.ToLower(theirs.String())) != olderNames.Replace(strings.ToLower(ours)) {
		t.Errorf("libwbxml (%v) reads\n%.2000s\nwant\n%.2000s", err, &theirs, ours)
	}
}

func namesIn(n *wbxml.Node) string {
	var names strings.Builder
	names.WriteString(n.Name + " ")
	for _, child := range n.Children {
		names.WriteString(namesIn(child))
	}
	return names.String()
}
