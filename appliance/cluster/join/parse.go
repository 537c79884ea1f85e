package join

import "strings"

// ParseCommand extracts the join target and join address from pasted text. It accepts the whole
// join command that "posthouse token add" prints, including sudo, quotes and line breaks, as well
// as a bare token or an office's host name. joinAddress is "" if the text has no --at flag.
func ParseCommand(text string) (target, joinAddress string) {
	words := strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" \t\r\n\u00a0\\'\"`“”„‘’", r) })
	var rest []string
	next := &target // the result that receives the next word
	for _, w := range words {
		switch value, given := strings.CutPrefix(w, "--at="); {
		case given:
			joinAddress, next = value, nil
		case w == "--at":
			next = &joinAddress
		case strings.HasPrefix(w, "-"):
			next = nil
		case strings.HasPrefix(strings.ToUpper(w), "PH1-"):
			target, next = w, &target
		case next == &joinAddress:
			joinAddress, next = w, nil
		case next == &target && target != "": // a token that was broken over two lines
			target += w
		case w != "sudo" && w != "posthouse" && w != "join":
			rest = append(rest, w)
		}
	}
	if target == "" {
		target = strings.Join(rest, " ")
	}
	return target, joinAddress
}
