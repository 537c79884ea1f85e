package imapfetch

import (
	"slices"
	"strings"
)

// mayListShares reports whether the server lists accepted shares in the personal namespace. Zimbra does, and it always gives the owner
// of a folder all rights. Other servers keep shares in their own namespaces, and there a user's own folder may be read-only, so rights
// prove nothing. Zimbra's proxy hides the name, but not the namespace.
func (c *connection) mayListShares() bool {
	return c.greets("Zimbra") || slices.Equal(c.namespaces.foreign, []string{"/home/"})
}

// shareWarning returns a sentence if shares cannot be told from the user's folders, and otherwise "".
func (c *connection) shareWarning() string {
	if !c.mayListShares() || c.w.caps["ACL"] {
		return ""
	}
	return "folders that other users have shared could not be told from the user's own, and are imported too. Exclude them, or enable " +
		"the ACL extension on the old server"
}

// withoutShares removes the folders that belong to other users, and those whose owner the server does not tell.
func (r *remote) withoutShares(list []folder) (own []folder, skipped []skippedFolder, err error) {
	if !r.mayListShares() || !r.w.caps["ACL"] {
		return list, nil, nil
	}
	user, err := r.askACL("GETACL", "INBOX")
	if err != nil {
		return nil, nil, err
	}
	for _, f := range list {
		if f.name == "INBOX" || f.isExcluded {
			own = append(own, f)
			continue
		}
		// The owner comes first in the ACL. Reading it takes the right "a" (RFC 4314 section 4), which few shares include.
		owner, rights := "", ""
		if owner, err = r.askACL("GETACL", f.raw); err == nil && owner == "" {
			rights, err = r.askACL("MYRIGHTS", f.raw)
		}
		switch x := (skippedFolder{name: f.name, here: f.here}); {
		case err != nil:
			return nil, nil, err
		case owner != "" && user != "" && owner != user, rights != "" && !strings.Contains(rights, "a"):
			x.reason, x.isIntended = "belongs to another user, who can share it again", true
			skipped = append(skipped, x)
		case owner == "" && rights == "":
			x.reason = "may belong to another user: " + r.host + " does not report its owner"
			skipped = append(skipped, x)
		default:
			own = append(own, f)
		}
	}
	return own, skipped, nil
}

// askACL sends GETACL or MYRIGHTS, and returns the first word after the folder's name, or "" if the server refuses.
func (r *remote) askACL(command, raw string) (word string, err error) {
	err = r.do(maxAttempts, func() error {
		return r.retry(func() error {
			r.g.allow(0)
			return r.optional(r.w.do(func(a *answer) error {
				if a.kind == strings.TrimPrefix(command, "GET") {
					a.value()
					word = a.value()
				}
				return nil
			}, command, raw))
		})
	})
	if isWireError(err) {
		err = r.failure(err)
	}
	return word, err
}
