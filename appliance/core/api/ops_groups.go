package api

import "posthouse/appliance/core/apitypes"

var (
	// Groups lists all groups.
	Groups = newRead[[]apitypes.Group]("groups", domainAdmin)
	// PutGroup creates or replaces a group.
	PutGroup = newOp[apitypes.GroupChange, apitypes.Group]("groups/put", domainAdmin, harmless)
	// ChangeMembers adds members to a group and removes members from it.
	ChangeMembers = newOp[apitypes.MembersChange, apitypes.Group]("groups/members", domainAdmin, harmless)
	// DeleteGroup deletes a group. The request is the group's email address.
	DeleteGroup = newOp[string, None]("groups/delete", domainAdmin, destructive)
	// Aliases lists all aliases.
	Aliases = newRead[[]apitypes.Alias]("aliases", domainAdmin)
	// CreateAlias creates an alias for a user or group.
	CreateAlias = newOp[apitypes.Alias, apitypes.Alias]("aliases/create", domainAdmin, harmless)
	// ChangeAlias changes the target of an alias.
	ChangeAlias = newOp[apitypes.Alias, apitypes.Alias]("aliases/change", domainAdmin, harmless)
	// DeleteAlias deletes an alias. The request is the alias address.
	DeleteAlias = newOp[string, None]("aliases/delete", domainAdmin, destructive)
)
