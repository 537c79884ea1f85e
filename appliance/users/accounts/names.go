package accounts

import (
	"fmt"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/namesearch"
	"posthouse/mailstore/access"
)

// maxNamesakes is the number of matches that an error about an ambiguous name lists.
const maxNamesakes = 5

// named is a user or group that administrators can refer to by name.
type named struct{ name, address, about string }

// whom resolves what an administrator entered to addresses. An entry is an address, its local part, or a unique name. An entry
// with an @ is left as it is, so that it can name an external recipient.
func (acc *Accounts) whom(names []string) ([]string, error) {
	if names == nil {
		return nil, nil
	}
	var all []named
	out := make([]string, len(names))
	for i, x := range names {
		if out[i] = strings.TrimSpace(x); strings.Contains(x, "@") {
			out[i] = bare(out[i])
			continue
		}
		if u, ok := acc.state.Login(out[i]); ok { // of the oldest domain that has one
			out[i] = u.Address
			continue
		}
		if all == nil {
			all = acc.named()
		}
		found := namesearch.FindAll(all, func(x named) (string, string) { return x.name, x.address }, out[i])
		switch {
		case len(found) == 1:
			out[i] = found[0].address
		case len(found) == 0:
			return nil, apitypes.Errorf(apitypes.Usage, "name.unknown", "No user or group is named %s.", out[i]).
				WithNext("For an external recipient, enter the full email address.")
		default:
			var lines []string
			for _, x := range found[:min(len(found), maxNamesakes)] {
				lines = append(lines, x.address)
			}
			if more := len(found) - maxNamesakes; more > 0 {
				lines = append(lines, fmt.Sprintf("%d more", more))
			}
			return nil, apitypes.Errorf(apitypes.Usage, "name.several", "More than one user or group matches %s: %s.", out[i],
				apitypes.FormatList(lines)).
				WithNext("Enter the email address instead of the name.")
		}
	}
	return out, nil
}

// bare is the address of "Anna Blažková <anna@company.com>".
func bare(address string) string {
	if from := strings.LastIndexByte(address, '<'); from >= 0 && strings.HasSuffix(address, ">") {
		if in := address[from+1 : len(address)-1]; strings.Contains(in, "@") {
			return strings.TrimSpace(in)
		}
	}
	return address
}

func (acc *Accounts) named() (all []named) {
	for _, u := range acc.state.Users() {
		if _, room := RoomOf(u); !room {
			about := acc.state.OfficeName(u.Home)
			if title := JobTitleAttribute.Of(u); title != "" {
				about = title + ", " + about
			}
			all = append(all, named{u.Name, u.Address, about})
		}
	}
	for _, g := range acc.state.Groups() {
		all = append(all, named{g.Name, g.Address, ""})
	}
	return all
}

// ResolveName returns the address of the user or group identified by an address, a local part or a
// unique name. An address is returned as is, even if it is external. An empty name yields "".
func (acc *Accounts) ResolveName(name string) (string, error) {
	if strings.TrimSpace(name) == "" {
		return "", nil
	}
	out, err := acc.whom([]string{name})
	if err != nil {
		return "", err
	}
	return out[0], nil
}

// startsWith reports whether a word of a name begins with each word of a text: lists write "Novák Jan".
func startsWith(name, text string) bool {
	name = " " + strings.ReplaceAll(access.Fold(name), ".", " ")
	words := strings.Fields(strings.ReplaceAll(access.Fold(text), ".", " "))
	return len(words) > 0 && !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(name, " "+w) })
}
