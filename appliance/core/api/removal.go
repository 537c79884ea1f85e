package api

import (
	"context"
	"strings"

	"posthouse/appliance/core/apitypes"
)

// CodeCopyingDeleted is the error code that RemoveNode returns while the mailboxes of deleted users, or the stored backups,
// are still being copied away from the office to be removed. The copy continues in the background, and
// the request can be repeated.
const CodeCopyingDeleted = "node.deleted-copying"

// RemovalOf returns RemoveNode, or RemoveNodeWithoutBackups if the backups that the office stores are to be given up.
func RemovalOf(givesUpBackups bool) Op[string, None] {
	if givesUpBackups {
		return RemoveNodeWithoutBackups
	}
	return RemoveNode
}

// KeepOfficeGroups preserves the members of an office's dynamic groups (the groups of all users at
// that office) by switching them to manual membership. Call it before moving the users of an office
// that is to be removed.
func KeepOfficeGroups(ctx context.Context, c *Client, office string) error {
	groups, err := Groups.Call(ctx, c)
	if err != nil {
		return err
	}
	manual := ""
	for _, g := range groups {
		if g.DynamicScope == apitypes.AllUsers || !strings.EqualFold(g.DynamicScope, office) {
			continue
		}
		g.Members = nil // keeps the current members, including deleted users
		if err := PutGroup.Do(ctx, c, apitypes.GroupChange{Group: g, NewDynamicScope: &manual}); err != nil {
			return err
		}
	}
	return nil
}
