// Package effects describes, for confirmations, what a rename, removal or departure does to the
// settings that point at an address or user. It works on the result of api.References and changes
// nothing.
package effects

import (
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
)

// maxListed is how many references a confirmation lists under one heading.
const maxListed = 8

// section returns a heading and a line for each reference that matches, or nil if none does.
func section(heading string, refs []apitypes.Reference, matches func(apitypes.Reference) bool) (lines []string) {
	for _, r := range refs {
		if line := r.Describe(); matches(r) && !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
		if len(lines) > maxListed {
			return append(append([]string{heading}, lines[:maxListed]...), "More entries of this kind are not shown.")
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return append([]string{heading}, lines...)
}

func unreachable(list apitypes.ReferenceList) []string {
	if len(list.Unreachable) == 0 {
		return nil
	}
	return []string{"The following offices are unreachable or run an older version of Posthouse, " +
		"so their users' rules and calendars were not checked: " + apitypes.FormatList(list.Unreachable) + "."}
}

// isSetting reports whether a reference is a setting that stores its target's address.
func isSetting(r apitypes.Reference) bool {
	switch r.Kind {
	case apitypes.RefForwarding, apitypes.RefSuccessor, apitypes.RefPlannedSuccessor, apitypes.RefRuleForward, apitypes.RefRuleCondition,
		apitypes.RefAutoReply, apitypes.RefSendAs, apitypes.RefGroupOwner, apitypes.RefRoomGroup, apitypes.RefCatchAll, apitypes.RefAssignment,
		apitypes.RefCompanyRule, apitypes.RefCollectedMailbox:
		return !r.Disabled
	}
	return false
}

func isPrinter(r apitypes.Reference) bool { return r.Kind == apitypes.RefSendingDevice && !r.Disabled }

func isAccessRule(r apitypes.Reference) bool { return r.Kind == apitypes.RefAccessRule && !r.Disabled }

const (
	willNotMatch    = "These access rule entries will no longer match anyone:"
	willFollow      = "These settings will be updated to the new address:"
	willBeDisabled  = "These settings will be disabled:"
	needsNewSender  = "These devices will be unable to send until you enter another sender address on them:"
	needsNewContact = "External participants of these meetings know only the old address. Their replies and updates will no longer arrive:"
)

// DescribeRename returns the lines that tell an administrator how renaming addresses affects the
// settings in list, which use those addresses. It returns nil if there are no such settings.
func DescribeRename(list apitypes.ReferenceList) []string {
	if lines := section(willFollow, list.References, isSetting); lines != nil {
		return append(lines, unreachable(list)...)
	}
	return nil
}

// DescribeRemoval returns the lines that tell an administrator how removing addresses affects the
// settings in list, which use those addresses. Set ownerStays if the owners of the addresses keep
// another address.
func DescribeRemoval(list apitypes.ReferenceList, ownerStays bool) []string {
	heading := willBeDisabled
	if ownerStays {
		heading = willFollow
	}
	return slices.Concat(section(heading, list.References, isSetting), section(needsNewSender, list.References, isPrinter),
		section(needsNewContact, list.References, func(r apitypes.Reference) bool { return r.Kind == apitypes.RefMeeting && r.External }),
		section(willNotMatch, list.References, func(r apitypes.Reference) bool { // an ID follows its owner, but a pattern does not
			return isAccessRule(r) && (!ownerStays || strings.ContainsAny(r.Target, "*?"))
		}),
		unreachable(list))
}

// Responsibilities returns the mailboxes, groups and meetings for which u alone is responsible. It
// selects them from list, which holds the settings that point at u.
func Responsibilities(list apitypes.ReferenceList, u *domain.User) []apitypes.Reference {
	return slices.DeleteFunc(slices.Clone(list.References), func(r apitypes.Reference) bool {
		// What a user holds is the user's own affair, except for meetings, which others attend.
		return !r.IsSolelyResponsible || r.Disabled || r.Holder == u.Address && r.Kind != apitypes.RefMeeting
	})
}

// DescribeDeparture describes the effects of offboarding u, or of deleting u if isDeleted is true.
// It returns the lines to show to the administrator, and whether any of u's responsibilities can be
// handed over to a colleague. The list argument holds the settings that point at u.
func DescribeDeparture(list apitypes.ReferenceList, u *domain.User, isDeleted bool) (lines []string, canHandOver bool) {
	sole := Responsibilities(list, u)
	lines = section("No one else is responsible for the following:", sole, func(apitypes.Reference) bool { return true })
	others := slices.DeleteFunc(slices.Clone(list.References), func(r apitypes.Reference) bool { return slices.Contains(sole, r) })
	isOwn := func(r apitypes.Reference) bool { return r.Holder == u.Address && !r.Disabled }
	if isDeleted {
		lines = slices.Concat(lines,
			section(willBeDisabled, others, func(r apitypes.Reference) bool { return isSetting(r) && !isOwn(r) }),
			section(needsNewSender, others, isPrinter),
			section(willNotMatch, others, isAccessRule),
			section("The following will no longer be shared:", others, func(r apitypes.Reference) bool {
				return isOwn(r) && slices.Contains([]apitypes.ReferenceKind{apitypes.RefSharedMailbox, apitypes.RefFolderShare,
					apitypes.RefCalendarShare, apitypes.RefCalendarLink}, r.Kind)
			}))
	} else {
		lines = append(lines, section("These settings still point to the user:", others, func(r apitypes.Reference) bool {
			return !isOwn(r) && (r.Kind == apitypes.RefForwarding || r.Kind == apitypes.RefRuleForward || r.Kind == apitypes.RefSendAs ||
				r.Kind == apitypes.RefPostmaster || r.Kind == apitypes.RefAssignment)
		})...)
	}
	lines = append(lines, section("These permissions will end:", others, func(r apitypes.Reference) bool {
		return r.Kind == apitypes.RefSendOnBehalf && !r.Disabled && !r.Paused
	})...)
	return append(lines, unreachable(list)...), slices.ContainsFunc(sole, func(r apitypes.Reference) bool { return r.CanTransfer })
}
