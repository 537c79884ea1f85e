package apitypes

import (
	"strings"
	"time"
)

// MaxAnnouncementListBytes limits ExpectRequest.List.
const MaxAnnouncementListBytes = 256 << 10

// Announcement describes an office that is about to join.
type Announcement struct {
	// Name is the name under which the machine asks to join, such as "plzen": by default, the first part of its host name.
	Name string `json:"name"`
	// From is the IP address that the machine calls from, or a DNS name that resolves to it. If it is empty, the office
	// joins only with its setup files or after an approval.
	From string `json:"from,omitempty"`
	// Host is the office's host name. The default is Name in the company's first domain.
	Host string `json:"host,omitempty"`
	// DisplayName is the name that users see, such as "Plzeň".
	DisplayName string `json:"display_name,omitempty"`
}

// ExpectRequest announces offices. An earlier announcement of the same name is replaced. If any office is invalid, none is announced.
type ExpectRequest struct {
	// Offices lists the offices. It must be empty if List is set.
	Offices []Announcement `json:"offices,omitempty"`
	// List is a CSV file or a workbook with one office per row: name, address, host name and display name.
	List []byte `json:"list,omitempty"`
	// Hours is how long the announcements are valid: 1 to 720. The default is 336, which is 14 days.
	Hours int `json:"hours,omitempty"`
	// SkipCodeCheck admits the offices by their addresses, without a confirmation of their codes.
	SkipCodeCheck bool `json:"skip_code_check,omitempty"`
	// Encrypt admits the offices only with encrypted data directories, which their machines create when they join.
	Encrypt bool `json:"encrypt,omitempty"`
}

// The values of ExpectedOffice.State.
const (
	ExpectedWaiting    = "waiting"
	ExpectedExpired    = "expired"
	ExpectedUnverified = "unverified"
	ExpectedJoined     = "joined"
)

// ExpectedOffice is an announcement and its outcome.
type ExpectedOffice struct {
	Announcement
	// State is "waiting", "expired", "joined" or "unverified" (release 1.6 has admitted it, and its code must be compared).
	State string `json:"state"`
	// Code is the code to compare while the office is unverified.
	Code string `json:"code,omitempty"`
	// SkipCodeCheck is true if the comparison was waived.
	SkipCodeCheck bool `json:"skip_code_check,omitempty"`
	// Encrypt is true if the office's disk must be encrypted.
	Encrypt bool `json:"encrypt,omitempty"`
	// Expires is when the announcement ends.
	Expires time.Time `json:"expires,omitzero"`
	// TokenID identifies the join token that admits the office.
	TokenID string `json:"token_id"`
	// Warning says in English what was guessed about the office's row in a list. Only the response to the announcement has it.
	Warning string `json:"warning,omitempty"`
}

// ListWarning returns the different warnings about the offices of a list as one text, or "".
func ListWarning(offices []ExpectedOffice) string {
	all := ""
	for _, office := range offices {
		if !strings.Contains(all, office.Warning) {
			all += " " + office.Warning
		}
	}
	return strings.TrimSpace(all)
}

// OfficeVerification states that an office's machine shows a code.
type OfficeVerification struct {
	// Name is the name of the office.
	Name string `json:"name"`
	// Code is the code in the status of the office's own machine.
	Code string `json:"code"`
	// Candidate also makes the office a master candidate, which receives the company's secrets. Otherwise it stays branch-only.
	Candidate bool `json:"candidate,omitempty"`
}

// SetupFilesRequest asks for the files that set up an announced office without any input.
type SetupFilesRequest struct {
	// Name is the name of the announced office.
	Name string `json:"name"`
	// Addresses has at most one static address of each IP version, such as "192.168.1.10/24". If it is empty, DHCP is used.
	Addresses []string `json:"addresses,omitempty"`
	// Gateways has at most one router for each address.
	Gateways []string `json:"gateways,omitempty"`
	// SSHKeys are public keys for the disk, each as the line of a .pub file.
	SSHKeys []string `json:"ssh_keys,omitempty"`
	// DNS lists the addresses of the DNS servers.
	DNS []string `json:"dns,omitempty"`
	// SearchDomains lists up to six domains that complete short names, such as "company.local". It needs a static address.
	SearchDomains []string `json:"search_domains,omitempty"`
	// MAC is the MAC address of the network card that gets the static address from the disk. If it is empty, the machine
	// must have Netplan, as the VM image does, and only one card.
	MAC string `json:"mac,omitempty"`
}

// SetupFiles set up an announced office. Both contain the same single-use join token.
type SetupFiles struct {
	// Preseed is the input of debconf-set-selections, for the package.
	Preseed string `json:"preseed"`
	// Disk is an ISO image with the label cidata, for cloud-init.
	Disk []byte `json:"disk"`
	// Expires is when the token ends.
	Expires time.Time `json:"expires"`
}

// CodeCheckWarning is what an administrator sees about ExpectRequest.SkipCodeCheck.
const CodeCheckWarning = "An address is weak proof: without the code check, any machine behind it can join under the announced name. " +
	"It then receives the list of users and the company's settings."
