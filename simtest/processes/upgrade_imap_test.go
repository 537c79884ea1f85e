package processes

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// upgradePhone is a QRESYNC client of the user who moves in each round. It keeps its cache across
// updates, moves and a rollback.
type upgradePhone struct {
	validity, modSeq string
	flags            map[int]string // by UID
	resyncs          int            // from a cache that was not empty
}

var (
	uidAndFlags = regexp.MustCompile(`(?m)^\* \d+ FETCH \(UID (\d+) FLAGS \((.*?)\)`)
	vanishedSet = regexp.MustCompile(`(?m)^\* VANISHED \(EARLIER\) (.+)$`)
	folderState = regexp.MustCompile(`(?s)\[UIDVALIDITY (\d+)\].*\[HIGHESTMODSEQ (\d+)\]`)
)

// imapExchange signs in at an office and sends commands. It returns all responses to each of them.
func (w *workload) imapExchange(u *workloadUser, office string, commands ...string) (responses []string, err error) {
	c, err := w.dial(office, w.Node(office).Ports.IMAPS, true)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	for _, command := range append([]string{fmt.Sprintf("LOGIN %s %q", u.Address, u.Password)}, commands...) {
		c.say("a " + command + "\r\n")
		var text, line string
		for !strings.HasPrefix(line, "a ") {
			if line = c.line(); line == "" {
				return nil, fmt.Errorf("the connection ended after %q", text)
			}
			text += line + "\n"
		}
		if strings.Contains(line, "[UNAVAILABLE]") { // an office has just restarted
			return nil, errors.New(line)
		}
		responses = append(responses, text)
	}
	return responses[1:], nil
}

func (w *workload) mustExchange(u *workloadUser, office string, commands ...string) (responses []string) {
	w.t.Helper()
	w.eventually(u.name+" sends "+commands[0], func() (err error) {
		responses, err = w.imapExchange(u, office, commands...)
		return err
	})
	return responses
}

// checkIMAPExtensions checks that the extensions work through another office, whichever versions the two run.
func (w *workload) checkIMAPExtensions(phone *upgradePhone) {
	w.t.Helper()
	for _, u := range w.residents {
		capabilities := w.mustExchange(u, nextOffice(u.Home), "CAPABILITY")[0]
		for _, name := range []string{" QRESYNC ", " SORT ", " ACL ", " NOTIFY ", " MULTIAPPEND "} {
			if !strings.Contains(capabilities, name) {
				w.t.Errorf("round %d, %s: no%sin %s", w.round, u.name, name, capabilities)
			}
		}
		for _, home := range three {
			got := w.mustExchange(u, nextOffice(u.Home), "ENABLE QRESYNC", "EXAMINE "+sharedPath(teamAddress(home))+" (QRESYNC (1 1))",
				"FETCH 1 MODSEQ", "SORT (DATE) UTF-8 1", "THREAD REFERENCES UTF-8 1", "MYRIGHTS "+sharedPath(teamAddress(home)), "FETCH 1 UID")
			want := []string{"a OK", "[HIGHESTMODSEQ ", "MODSEQ (", "* SORT 1\n", "* THREAD (1)\n", "* MYRIGHTS", "(UID 1)"}
			for i := range want {
				if !strings.Contains(got[i], want[i]) {
					w.t.Errorf("round %d, %s in the mailbox at %s: %q has no %q", w.round, u.name, home, got[i], want[i])
				}
			}
		}
	}
	w.changeAndResync(phone)
}

// changeAndResync changes a folder, and resynchronizes the phone.
func (w *workload) changeAndResync(phone *upgradePhone) {
	w.t.Helper()
	const add = "APPEND Phone {6+}\r\nA: b\r\n"
	office := nextOffice(w.mover.Home)
	changes := w.mustExchange(w.mover, office, "CREATE Phone", add, add, add, "SELECT Phone", `STORE 1 +FLAGS (\Deleted)`, "EXPUNGE",
		fmt.Sprintf("STORE 1 +FLAGS (round%d)", w.round), "UID FETCH 1:* FLAGS")
	if len(phone.flags) > 0 {
		phone.resyncs++
	}
	resync := w.mustExchange(w.mover, office, "ENABLE QRESYNC", fmt.Sprintf("SELECT Phone (QRESYNC (%s %s))", phone.validity, phone.modSeq),
		"UID FETCH 1:* FLAGS")
	state := folderState.FindStringSubmatch(resync[1])
	if state == nil || len(phone.flags) > 0 && state[1] != phone.validity {
		w.t.Fatalf("round %d: the phone had UIDVALIDITY %s and gets %q", w.round, phone.validity, resync[1])
	}
	if len(phone.flags) == 0 {
		phone.flags = flagsByUID(resync[2])
	}
	phone.validity, phone.modSeq = state[1], state[2]
	for _, m := range vanishedSet.FindAllStringSubmatch(resync[1], -1) {
		for span := range strings.SplitSeq(m[1], ",") {
			ends := strings.Split(span, ":")
			first, _ := strconv.Atoi(ends[0])
			last, _ := strconv.Atoi(ends[len(ends)-1])
			maps.DeleteFunc(phone.flags, func(uid int, _ string) bool { return first <= uid && uid <= last })
		}
	}
	maps.Copy(phone.flags, flagsByUID(resync[1]))
	if want := flagsByUID(changes[len(changes)-1]); len(want) == 0 || !maps.Equal(phone.flags, want) {
		w.t.Errorf("round %d: the phone has %v, the folder %v", w.round, phone.flags, want)
	}
}

func flagsByUID(responses string) map[int]string {
	flags := map[int]string{}
	for _, m := range uidAndFlags.FindAllStringSubmatch(responses, -1) {
		uid, _ := strconv.Atoi(m[1])
		flags[uid] = strings.Join(slices.Sorted(strings.FieldsSeq(m[2])), " ")
	}
	return flags
}
