package audit

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mesh/domain"
)

var (
	// embeddedID matches the ID of an office that had not joined yet, or the one in a domain's name during a merge.
	embeddedID = regexp.MustCompile(`(?:^| )[0-9a-f]{16}(?: |$)|[0-9a-f]{32}\.merge\.invalid`)
	// parkedSender matches the ID in a deleted user's address among the senders of a device.
	parkedSender = regexp.MustCompile(`\.deleted-[0-9a-f]{32}@`)

	limitInBytes   = regexp.MustCompile(`^(The size limit for external mail from \S+ is now) (\d+) bytes$`)
	sendingOff     = regexp.MustCompile(`^Users at (\S+) can no longer send external mail$`)
	sendingOn      = regexp.MustCompile(`^External mail from (\S+) is now sent through the master$`)
	tokenAdmission = regexp.MustCompile(`^Admitted (\S+) with a join token$`)
)

// withNames replaces the IDs in a line of a change.
func withNames(state *domain.Machine, line string) string {
	line = embeddedID.ReplaceAllStringFunc(line, func(match string) string {
		id, _, _ := strings.Cut(strings.TrimSpace(match), ".")
		name := strings.TrimSuffix(setting.NameOf(state, id), ".merge.invalid")
		if name == "" {
			return match
		}
		return strings.Replace(match, id, name, 1)
	})
	return parkedSender.ReplaceAllString(line, ".deleted@")
}

// clarify rewords a line of a change with what its label cannot know, or what an older release has left out.
func clarify(state *domain.Machine, e *entry, line string) string {
	line = withNames(state, line)
	isRelay := func(name string) bool {
		office, ok := state.NodeByName(name)
		return ok && state.IsRelay(office.ID)
	}

	if m := limitInBytes.FindStringSubmatch(line); m != nil {
		bytes, _ := strconv.ParseInt(m[2], 10, 64) // the limit was an int64
		return m[1] + " " + apitypes.FormatSize(bytes)
	}
	if m := sendingOff.FindStringSubmatch(line); m != nil && isRelay(m[1]) {
		return fmt.Sprintf("The relay server %s sends no external mail until the switch", m[1])
	}
	if m := sendingOn.FindStringSubmatch(line); m != nil && isRelay(m[1]) {
		return fmt.Sprintf("The relay server %s now sends external mail while it is the master", m[1])
	}
	if m := tokenAdmission.FindStringSubmatch(line); m != nil && strings.HasPrefix(e.Actor, "announcement with") {
		return fmt.Sprintf("Admitted the announced office %s", m[1])
	}
	return line
}
