package ui

import (
	"net/url"
	"slices"

	"posthouse/appliance/core/i18n"
)

// resultOf returns the message for a successful action whose handler and confirmation have none, or "".
func resultOf(action string, form url.Values) string {
	for field := range form {
		if text, ok := results[action+"?"+field+"="+form.Get(field)]; ok {
			return text
		}
	}

	if slices.Contains(editActions, action) {
		return i18n.Text("Saved.")
	}
	return results[action]
}

// editActions save a form and return to a page that shows the new values.
var editActions = []string{
	"access-set", "alias-set", "auto-reply-set", "collect-set", "device-set", "domain-set", "external-forwarding", "forwarding-set",
	"group-put", "heartbeat-set", "logo-set", "mail-rule-set", "mailing-list-set", "network-set", "retention-set", "room-set",
	"settings", "shared-set", "two-factor-set", "user-set",
}

// results states the outcome of an action and the next step, if there is one. A key with a form field takes precedence.
var results = map[string]string{
	// Mail
	"retry":              i18n.Text("Delivery is being retried now. Mail that still cannot be delivered stays in the queue."),
	"hold":               i18n.Text("The message is on hold until you release it."),
	"release":            i18n.Text("The message was released for delivery."),
	"quarantine-release": i18n.Text("The message was released for delivery."),
	"office-sender":      i18n.Text("The office's allowed senders were changed."),
	"route-add":          i18n.Text("The route was added. Next, test it."),
	"collect-add":        i18n.Text("Mail is now collected from this mailbox."),
	"archive-on":         i18n.Text("Mail is archived from now on."),
	"domain-add":         i18n.Text("The domain was added. Next, publish its DNS records."),

	// Users
	"secure-restore":      i18n.Text("The selected settings were restored."),
	"secure-mail-release": i18n.Text("The held mail was released."),
	"secure-mail-delete":  i18n.Text("The held mail was deleted."),

	"user-set?do=rename":  i18n.Text("The address was changed."),
	"user-set?do=disable": i18n.Text("The user can no longer sign in. Mail is still delivered."),
	"user-set?do=enable":  i18n.Text("The user can sign in again."),
	"user-restore":        i18n.Text("The user and the mailbox were restored."),
	"letters-send":        i18n.Text("The invitations were sent."),
	"move-cancel":         i18n.Text("The move was canceled. The mailbox stays at its office."),
	"group-join":          i18n.Text("The user was added to the group."),
	"alias-add":           i18n.Text("The alias was created and can receive mail."),
	"shared-add":          i18n.Text("The shared mailbox was created. Its members see it next to their own folders."),
	"room-add":            i18n.Text("The resource was created and can be booked in the calendar."),
	"device-add":          i18n.Text("The device was added. Next, enter the mail server in the device's settings."),

	// Imports and merges
	"old-mail-deletions":          i18n.Text("The messages are kept here."),
	"old-mail-deletions?do=apply": i18n.Text("The deletions on the old server are applied here too."),
	"merge-reject":                i18n.Text("The request was rejected."),
	"refuse":                      i18n.Text("The request was rejected."),
	"main-addresses":              i18n.Text("The addresses were added."),

	// Mailing lists
	"mailing-list-add":                i18n.Text("The mailing list was created. Next, add its members."),
	"mailing-list-approve":            i18n.Text("The post was approved."),
	"mailing-list-member-remove":      i18n.Text("The member was removed."),
	"mailing-list-member-resume":      i18n.Text("The member receives posts again."),
	"mailing-list-member-resubscribe": i18n.Text("The member receives posts again."),
	"mailing-list-member-erase":       i18n.Text("The records of the address were erased."),

	// Offices
	"approve":          i18n.Text("The office was admitted. Next, publish its DNS records and add its users."),
	"office-verify":    i18n.Text("The office can now host mailboxes. Next, add its users."),
	"office-withdraw":  i18n.Text("The announcement was withdrawn."),
	"token-revoke":     i18n.Text("The token was revoked and can no longer be used."),
	"api-token-revoke": i18n.Text("The token was revoked and can no longer be used."),
	"node-lead":        i18n.Text("The master role was transferred."),
	"acknowledge":      i18n.Text("The alert was acknowledged."),
	"forked-done":      i18n.Text("The discarded changes were marked as resolved."),
	"protect-decline":  i18n.Text("The protection was declined. You can still turn it on here."),
	"protect-key":      i18n.Text("Step completed. You will need the key to restore an office from its backup."),
	"backup":           i18n.Text("The backup settings were saved."),
	"webhook-set":      i18n.Text("The webhook was saved. Next, test it."),
	"heartbeat-remove": i18n.Text("The heartbeat was turned off. Pause its check at the monitoring service too."),

	// Security
	"backup-confirm-key":         i18n.Text("The key is confirmed: it opens new backups."),
	"disk-key-confirm":           i18n.Text("The key is confirmed: it unlocks the office."),
	"disk-unlock":                i18n.Text("The request was approved. The office now starts by itself."),
	"certificate-order":          i18n.Text("No certificate needs to be ordered."),
	"certificate-new-ca":         i18n.Text("The new CA was created. Next, install its certificate on all devices."),
	"access-add":                 i18n.Text("The rule was added."),
	"access-remove":              i18n.Text("The rule was removed."),
	"access-switch":              i18n.Text("The rule is now enabled."),
	"access-switch?disabled=yes": i18n.Text("The rule is now disabled."),
	"network-add":                i18n.Text("The network was added. You can now use it in a rule."),
	"network-remove":             i18n.Text("The network was removed."),
	"app-password-revoke":        i18n.Text("The app password was revoked."),
	"sso-unlink":                 i18n.Text("The link to the sign-in provider was removed."),
	"phone-change":               i18n.Text("The phone was removed from the list."),
	"phone-change?do=allow":      i18n.Text("The phone can synchronize again."),
	"phone-change?do=block":      i18n.Text("The phone is blocked. If it is lost, also reset the user's password."),
	"phone-change?do=wipe":       i18n.Text("The wipe was requested. The phone receives it when it next connects."),
}
