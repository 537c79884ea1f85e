package apitypes

import (
	"cmp"
	"fmt"
	"time"
)

// ReferenceKind is the kind of stored setting that points at a user or address (see Reference):
// "forwarding", "successor", "planned-successor", "rule-forward", "rule-condition", "auto-reply",
// "send-as", "send-on-behalf", "alias", "group-member", "group-owner", "shared-mailbox", "folder-share",
// "calendar-share", "calendar-link", "meeting", "assignment", "push-device", "printer",
// "room-group", "catch-all", "postmaster" or "access-rule". Later versions may add kinds.
type ReferenceKind string

// The kinds of stored settings that point at a user or address. Each comment describes the setting
// in terms of the Reference fields Holder (whose setting it is), Target (the address that it points
// at) and Label.
const (
	RefForwarding       ReferenceKind = "forwarding"        // Holder forwards all mail to Target
	RefSuccessor        ReferenceKind = "successor"         // Target receives the mail of Holder, who has left
	RefPlannedSuccessor ReferenceKind = "planned-successor" // Target will receive the mail of Holder, who is leaving
	RefRuleForward      ReferenceKind = "rule-forward"      // a mail rule of Holder forwards copies to Target; Label is the rule's number
	RefRuleCondition    ReferenceKind = "rule-condition"    // a mail rule of Holder matches mail from or to Target; Label is its number
	RefAutoReply        ReferenceKind = "auto-reply"        // Holder's automatic reply mentions Target
	RefSendAs           ReferenceKind = "send-as"           // Holder may send as Target
	RefSendOnBehalf     ReferenceKind = "send-on-behalf"    // Target may send on behalf of Holder
	RefAlias            ReferenceKind = "alias"             // the alias Holder delivers to Target
	RefGroupMember      ReferenceKind = "group-member"      // Target is a member of the group Holder
	RefGroupOwner       ReferenceKind = "group-owner"       // Target owns the group Holder and so receives its bounces
	RefSharedMailbox    ReferenceKind = "shared-mailbox"    // the user or group Target has access to all of Holder's mailbox
	RefFolderShare      ReferenceKind = "folder-share"      // Holder shares a folder with Target; Label is the folder's name
	RefCalendarShare    ReferenceKind = "calendar-share"    // Holder shares a calendar with Target; Label is the calendar's name
	RefCalendarLink     ReferenceKind = "calendar-link"     // a calendar of Holder has a public link; Label is the calendar's name
	RefMeeting          ReferenceKind = "meeting"           // Holder is in a future meeting under the address Target; Label is its title
	RefAssignment       ReferenceKind = "assignment"        // messages in the shared mailbox Holder are assigned to Target
	RefPushDevice       ReferenceKind = "push-device"       // Holder gets notifications on a device; Label is its name
	RefSendingDevice    ReferenceKind = "printer"           // a printer or other device may send as Target; Label is the device's name
	RefRoomGroup        ReferenceKind = "room-group"        // only the group Target may book the room Holder
	RefCatchAll         ReferenceKind = "catch-all"         // Target is the catch-all recipient of a domain; Label is the domain
	RefPostmaster       ReferenceKind = "postmaster"        // Target receives mail to postmaster
	RefAccessRule       ReferenceKind = "access-rule"       // an access rule mentions Target, an address or pattern; Label names the rule
	RefCompanyRule      ReferenceKind = "mail-rule"         // a company mail rule mentions Target; Label names the rule
	RefCollectedMailbox ReferenceKind = "collected-mailbox" // Target receives the mail of a mailbox at a provider; Label names that
)

// ReferenceKey identifies a Reference: a stored setting that points at a user or address, such as a
// forwarding rule or a group membership.
type ReferenceKey struct {
	// Kind is the kind of setting, such as "forwarding" or "group-member".
	Kind ReferenceKind `json:"kind"`
	// Holder is the address of the user, group or alias that the setting belongs to. It is omitted
	// for company-wide settings.
	Holder string `json:"holder,omitempty"`
	// ID distinguishes settings that have the same Kind and Holder. Its format is not specified.
	ID string `json:"id,omitempty"`
}

// Reference is a stored setting that points at a user or address, such as a forwarding rule, a
// group membership or a shared calendar. It is affected when that user is renamed or leaves.
type Reference struct {
	ReferenceKey
	// HolderName is the display name of the holder: the user or group that the setting belongs to.
	HolderName string `json:"holder_name,omitempty"`
	// Target is the address that the reference points to. It is omitted for public links and devices.
	Target string `json:"target,omitempty"`
	// TargetName is the display name of the user or group whose address is Target.
	TargetName string `json:"target_name,omitempty"`
	// Label names the object that the setting is about. Depending on Kind, that is a folder,
	// calendar, meeting, device, domain or access rule. For a mail rule, Label is the rule's
	// number.
	Label string `json:"label,omitempty"`
	// Office is the home office of the user that the setting belongs to.
	Office string `json:"office,omitempty"`
	// Created is when the reference was created, if that is known.
	Created time.Time `json:"created,omitzero"`
	// CanWrite is true if the setting shares a mailbox, folder or calendar with permission to
	// change it.
	CanWrite bool `json:"can_write,omitempty"`
	// ShowsDetails is true if a calendar's public link shows the events and not only the busy
	// times.
	ShowsDetails bool `json:"shows_details,omitempty"`
	// ViaGroup is true if the setting points at the queried user only indirectly: Target is a group
	// that the user belongs to.
	ViaGroup bool `json:"via_group,omitempty"`
	// External is true if Target is outside the company, or if a meeting has external participants.
	External bool `json:"external,omitempty"`
	// Disabled is true if the reference has no effect because its target was deleted. It takes
	// effect again if the target is restored.
	Disabled bool `json:"disabled,omitempty"`
	// Paused is true if the setting has no effect because the user that it belongs to cannot sign
	// in. Sending on behalf is also paused while Target cannot.
	Paused bool `json:"paused,omitempty"`
	// Blocked is true if the reference has no effect because external forwarding or sending on behalf is forbidden.
	Blocked bool `json:"blocked,omitempty"`
	// IsSolelyResponsible is true if nobody but Target is responsible for the mail or meeting. That applies to the
	// successor of a user who left, to the only member of a group or shared mailbox, and to a
	// meeting's organizer.
	IsSolelyResponsible bool `json:"sole,omitempty"`
	// Recurring is true for a recurring meeting.
	Recurring bool `json:"recurring,omitempty"`
	// HasRoom is true for a meeting that has booked a room.
	HasRoom bool `json:"has_room,omitempty"`
	// CanRemove is true if the setting can be removed with the operation references/remove.
	CanRemove bool `json:"can_remove,omitempty"`
	// CanTransfer is true if the setting can be pointed at another user with the operation
	// references/transfer.
	CanTransfer bool `json:"can_transfer,omitempty"`
}

// ReferenceQuery selects references: stored settings that point at a user or address, such as
// forwarding rules and group memberships. Exactly one field must be set.
type ReferenceQuery struct {
	// User is a user's email address. It selects the user's own settings and the settings that
	// point at the user.
	User string `json:"user,omitempty"`
	// Address selects the settings that point at exactly this address.
	Address string `json:"address,omitempty"`
	// Domain selects the settings that point at addresses ending in this domain name.
	Domain string `json:"domain,omitempty"`
	// Office selects the settings that belong to the users of this office. Their meetings are left out.
	Office string `json:"office,omitempty"`
}

// ReferenceList holds the stored settings that point at a user or address, as selected by a
// ReferenceQuery.
type ReferenceList struct {
	// References lists the matching settings, sorted by kind and then by the address that they
	// belong to.
	References []Reference `json:"references"`
	// Unreachable names the offices that did not respond. References in
	// their users' mailboxes are missing.
	Unreachable []string `json:"unreachable,omitempty"`
}

// ReferenceTransfer changes a stored setting that points at one user, such as a forwarding rule, so
// that it points at another user.
type ReferenceTransfer struct {
	ReferenceKey
	// To is the address of the user that the setting will point at.
	To string `json:"to"`
	// Order is a master candidate's signed order, which it adds when it passes the transfer of a meeting
	// to another office. Other callers leave it empty.
	Order string `json:"order,omitempty"`
}

// Handover passes the responsibilities of a user who is leaving to a colleague. An example is being
// the only member of a group or shared mailbox.
type Handover struct {
	// From is the address of the user who is leaving.
	From string `json:"from"`
	// To is the address or the unique name of the user who takes over.
	To string `json:"to"`
}

// Describe returns a sentence that says what the reference does.
func (r Reference) Describe() string {
	holder, target := cmp.Or(r.HolderName, r.Holder), r.Target
	switch r.Kind {
	case RefForwarding:
		return fmt.Sprintf("%s forwards all mail to %s.", holder, target)
	case RefSuccessor:
		return fmt.Sprintf("%s receives the mail of %s.", target, holder)
	case RefPlannedSuccessor:
		return fmt.Sprintf("%s will receive the mail of %s.", target, holder)
	case RefRuleForward:
		return fmt.Sprintf("Mail rule %s for %s forwards mail to %s.", r.Label, holder, target)
	case RefRuleCondition:
		return fmt.Sprintf("Mail rule %s for %s matches mail from or to %s.", r.Label, holder, target)
	case RefAutoReply:
		return fmt.Sprintf("The automatic reply of %s mentions %s.", holder, target)
	case RefSendAs:
		return fmt.Sprintf("%s may send as %s.", holder, target)
	case RefSendOnBehalf:
		return fmt.Sprintf("%s may send on behalf of %s.", target, holder)
	case RefAlias:
		return fmt.Sprintf("The alias %s delivers to %s.", r.Holder, target)
	case RefGroupMember:
		if r.IsSolelyResponsible {
			return fmt.Sprintf("%s is the only member of the group %s.", target, r.Holder)
		}
		return fmt.Sprintf("%s is a member of the group %s.", target, r.Holder)
	case RefGroupOwner:
		return fmt.Sprintf("%s receives bounce messages for the group %s.", target, r.Holder)
	case RefSharedMailbox:
		if r.IsSolelyResponsible {
			return fmt.Sprintf("%s is the only member of the shared mailbox %s.", target, r.Holder)
		}
		return fmt.Sprintf("%s has access to the mailbox %s.", target, r.Holder)
	case RefFolderShare:
		return fmt.Sprintf("%s shares the folder “%s” with %s.", holder, r.Label, target)
	case RefCalendarShare:
		return fmt.Sprintf("%s shares the calendar “%s” with %s.", holder, r.Label, target)
	case RefCalendarLink:
		return fmt.Sprintf("The calendar “%s” of %s has a public link.", r.Label, holder)
	case RefMeeting:
		if r.IsSolelyResponsible {
			return fmt.Sprintf("%s organizes the meeting “%s”.", holder, r.Label)
		}
		return fmt.Sprintf("%s is invited to the meeting “%s”.", holder, r.Label)
	case RefAssignment:
		return fmt.Sprintf("Messages in %s are assigned to %s.", r.Holder, target)
	case RefPushDevice:
		return fmt.Sprintf("%s gets notifications on the device “%s”.", holder, r.Label)
	case RefSendingDevice:
		return fmt.Sprintf("The device “%s” may send as %s.", r.Label, target)
	case RefRoomGroup:
		return fmt.Sprintf("Only members of %s may book %s.", target, holder)
	case RefCatchAll:
		return fmt.Sprintf("%s receives mail to unknown addresses in %s.", target, r.Label)
	case RefCompanyRule:
		return fmt.Sprintf("The mail rule %s refers to %s.", r.Label, target)
	case RefCollectedMailbox:
		return fmt.Sprintf("%s receives the mail of the collected mailbox %s.", target, r.Label)
	case RefAccessRule:
		return fmt.Sprintf("Access rule %s refers to %s.", r.Label, target)
	case RefPostmaster:
		return fmt.Sprintf("%s receives the postmaster's mail.", target)
	}
	return fmt.Sprintf("%s: %s → %s", r.Kind, holder, target) // a kind that a newer office reported
}
