package simtest

import (
	mathrand "math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// Addresses outside the company, and the second domain, which has a catch-all address. On the main
// domain a catch-all would hide mail that is sent to an address that Eva no longer has.
const (
	privateAddress    = "private@" + outsideDomain    // Eva forwards all mail here
	accountantAddress = "accountant@" + outsideDomain // Eva's rule forwards invoices here
	guestAddress      = "guest@" + outsideDomain      // attends Eva's meeting
	customerAddress   = "customer@" + outsideDomain   // sends the probes
	catchAllDomain    = "shop.test"
)

// account is a mailbox in the model.
type account struct {
	role         string   // names the account in failures; unlike local, it never changes
	local        string   // local part of the primary address
	aliases      []string // former local parts that still work
	mailbox      string   // ID
	home         string
	isShared     bool
	isOffboarded bool
	isDeleted    bool
	mail         map[string][]string // by folder: each test message as listMail describes it

	isSecurityOnly bool // only checkSecurity signs the user in
}

func (a *account) canSignIn() bool {
	return !a.isShared && !a.isOffboarded && !a.isDeleted && !a.isSecurityOnly
}

// store adds a message to the model.
func (a *account) store(folder, message string) { a.mail[folder] = append(a.mail[folder], message) }

// lifecycle is a company and the model of what its users must see.
type lifecycle struct {
	t         *testing.T
	w         *World
	random    *mathrand.Rand
	history   []string
	stepBegan time.Time
	serial    int // makes subjects and addresses unique

	domain    string
	oldDomain string   // a former name that still works, or ""
	removed   []string // addresses that no one has any longer

	accounts  []*account
	newcomers []*account // they have, or had, one of Eva's addresses
	eva       *account
	olga      *account // reads Eva's folder and calendar, and may send as Eva
	petr      *account // has rules about Eva, shares with her, and invites her
	ota       *account // forwards all mail to Eva without keeping a copy
	karel     *account // has left, and Eva is his successor
	dana      *account // receives Eva's mail when Eva is offboarded
	klara     *account // reads the mailboxes of those who have left
	info      *account // shared by Eva and Olga
	list      *account // a mailing list; not in accounts, because it is not listed as a user

	phone        *phone
	publicLink   string
	backupKey    string
	pop3IDs      []string
	snoozedUntil time.Time
	scheduled    scheduledMessage
	security     securityModel
	references   []string             // Eva's references after the setup
	start        map[string]time.Time // of each meeting, by UID

	wantOutside []delivery // what must have left the company by the next check

	offline     *Office // the office that is offline during the current event, or nil
	sinceBackup *lifecycleEvent
	disasters   *disasterModel // nil unless the sequence has disasters

	hasReplicas         bool
	hasEvaFailedOver    bool
	isEvaWithoutMailbox bool // she is deleted, and her mailbox is only in a backup
	isPhoneSignedOut    bool // offboarding and deletion end the subscription, even if they are undone
}

func (l *lifecycle) next() int { l.serial++; return l.serial }

// at returns an address in the company's current domain.
func (l *lifecycle) at(local string) string { return local + "@" + l.domain }

func (l *lifecycle) address(a *account) string { return l.at(a.local) }

// addresses returns every address of an account, starting with the primary one.
func (l *lifecycle) addresses(a *account) (all []string) {
	for _, local := range append([]string{a.local}, a.aliases...) {
		if all = append(all, l.at(local)); l.oldDomain != "" {
			all = append(all, local+"@"+l.oldDomain)
		}
	}
	return all
}

// owner returns the account that has an address, or nil.
func (l *lifecycle) owner(address string) *account {
	for _, a := range l.accounts {
		if !a.isDeleted && slices.Contains(l.addresses(a), address) {
			return a
		}
	}
	return nil
}

// deliver records where a message for an account must end up.
func (l *lifecycle) deliver(to, from *account, subject string) {
	eva := l.eva
	switch {
	case to == eva && eva.isDeleted:
	case to == eva && eva.isOffboarded:
		eva.store("INBOX", subject)
		l.dana.store("INBOX", subject)
	case to == eva && strings.Contains(subject, "invoice"):
		eva.store("Invoices", subject)
		l.wantOutside = append(l.wantOutside, delivery{subject, privateAddress}, delivery{subject, accountantAddress})
	case to == eva:
		eva.store("INBOX", subject)
		l.wantOutside = append(l.wantOutside, delivery{subject, privateAddress})
	case (to == l.ota || to == l.karel) && !eva.isDeleted:
		l.deliver(eva, from, subject)
	case to == l.petr && from == eva:
		to.store("Sales", subject)
	case to == l.petr && strings.Contains(subject, "tender"):
		to.store("INBOX", subject)
		l.deliver(eva, from, subject)
	default:
		to.store("INBOX", subject)
	}
}

// visibleMail returns what listMail must return for a user.
func (l *lifecycle) visibleMail(user *account) (all []string) {
	add := func(name string, messages []string) {
		for _, m := range messages {
			all = append(all, name+": "+m)
		}
	}
	mount := func(owner *account, only string) {
		for folder, messages := range owner.mail {
			if !owner.isDeleted && (only == "" || folder == only) {
				add(strings.TrimSuffix("Shared/"+owner.local+"/"+folder, "/INBOX"), messages)
			}
		}
	}
	for folder, messages := range user.mail {
		add(folder, messages)
	}
	switch user {
	case l.eva:
		mount(l.info, "")
		mount(l.petr, "Sales")
	case l.olga:
		mount(l.info, "")
		mount(l.eva, "Projects")
	case l.dana:
		mount(l.list, "")
	case l.klara:
		if mount(l.karel, ""); l.eva.isOffboarded {
			mount(l.eva, "")
		}
	}
	return all
}

// maySendAs reports whether a user may use the addresses of an account as the sender.
func (l *lifecycle) maySendAs(user, owner *account) bool {
	return user == owner || user == l.olga && (owner == l.eva || owner == l.info) || user == l.eva && (owner == l.petr || owner == l.info)
}

// mayReadCalendar reports whether a user may read the main calendar of another one.
func (l *lifecycle) mayReadCalendar(user, owner *account) bool {
	if owner == l.eva {
		return !owner.isDeleted && (user == l.olga || user == l.klara && owner.isOffboarded)
	}
	return owner == l.petr && user == l.eva
}
