package apitypes

import "time"

// MeshHealth describes the connections between all offices, as each office last reported them.
type MeshHealth struct {
	// Offices has an entry for every office, ordered by name.
	Offices []OfficeSummary `json:"offices"`
}

// ScenarioFile describes the company for the simulator.
type ScenarioFile struct {
	TOML string `json:"toml"` // contents of the file
}

// OfficeSummary is one office's view of the mesh.
type OfficeSummary struct {
	Name  string `json:"name"`  // name of the office
	Users int    `json:"users"` // number of users hosted at the office
	// IsGateway is true if the office now sends mail to the Internet, or would if it could reach it.
	IsGateway bool `json:"gateway,omitempty"`
	// IsInternetDown is true if the office cannot reach any mail server on the Internet.
	IsInternetDown bool `json:"internet_down,omitempty"`
	// Internet is the state of the office's own Internet mail, as far as the responding office knows.
	Internet InternetLine `json:"internet,omitzero"`
	// IsOld is true if the office is down or has no recent report, so that Links may no longer be true.
	IsOld bool `json:"old,omitempty"`
	// AsOf is when the office reported the fields below. It is absent if there is no report.
	AsOf time.Time `json:"as_of,omitzero"`
	// FreeDiskBytes is the free space on the disk that holds the mail.
	FreeDiskBytes int64 `json:"free_disk_bytes"`
	// TotalDiskBytes is the capacity of that disk.
	TotalDiskBytes int64 `json:"total_disk_bytes,omitempty"`
	// RecentInbound is the number of messages from the Internet in the minute before AsOf. Versions before 1.6 report none.
	RecentInbound int `json:"recent_inbound,omitempty"`
	// RecentOutbound is the number of messages to the Internet; see RecentInbound.
	RecentOutbound int `json:"recent_outbound,omitempty"`
	// Links are the office's connections to each other office.
	Links []OfficeLink `json:"links"`
	// Queues summarizes the mail that is queued at the office, by destination.
	Queues []QueueSummary `json:"queues,omitempty"`
}

// InternetLine is the state of an office's Internet mail in each direction: "works", "down" or "unknown".
type InternetLine struct {
	In  LineState `json:"in,omitempty"`  // mail from the Internet; absent if none is directed to the office
	Out LineState `json:"out,omitempty"` // mail to the Internet; absent unless the office is a gateway
}

// LineState tells whether mail passes.
type LineState string

// The states of a line. LineWorks needs evidence; without any, the state is LineUnknown.
const (
	LineWorks   LineState = "works"
	LineDown    LineState = "down"
	LineUnknown LineState = "unknown"
)

// OfficeLink is the connection from one office to another.
type OfficeLink struct {
	To string `json:"to"` // name of the other office
	// Route is "direct", "tunnel" (direct, over HTTPS), "relayed" (through Via) or "down".
	Route     string  `json:"route"`
	Via       string  `json:"via,omitempty"`    // name of the office that relays the connection, if it is known
	RTTMillis float64 `json:"rtt_ms,omitempty"` // round-trip time; absent if it has not been measured
	// RecentMessages is the number of messages that went this way in the minute before the report. Versions before 1.6 report none.
	RecentMessages int `json:"recent_messages,omitempty"`
}

// LineRequest selects an office and its line to another one.
type LineRequest struct {
	Office string `json:"office"`         // name of the office that measures
	Peer   string `json:"peer,omitempty"` // name of the office at the other end
}

// Activity is what an office has measured in the last hour, or since it started.
type Activity struct {
	// Minutes are ordered by time. The last one is not complete yet.
	Minutes []ActivityMinute `json:"minutes"`
	// TotalMemoryBytes is the machine's memory. It is absent if it is unknown.
	TotalMemoryBytes int64 `json:"total_memory_bytes,omitempty"`
}

// ActivityMinute holds the load of an office's machine, and the figures of the line to the requested peer.
type ActivityMinute struct {
	Start       time.Time `json:"start"`                  // start of the minute
	CPUPercent  *float64  `json:"cpu_percent,omitempty"`  // use of all processors; absent if it is unknown
	MemoryBytes int64     `json:"memory_bytes,omitempty"` // memory in use; absent if it is unknown
	RTTMillis   float64   `json:"rtt_ms,omitempty"`       // round-trip time; absent without a direct connection
	Messages    int64     `json:"messages"`               // messages sent to the peer
	PacketsSent int64     `json:"packets_sent"`           // packets sent on the direct control connection
	PacketsLost int64     `json:"packets_lost"`           // those of them that were lost
}

// QueueSummary counts the mail that is queued at one office for one destination. It names no sender or recipient.
type QueueSummary struct {
	From string `json:"from"` // name of the office that holds the mail
	// To is the name of the office that the mail waits for, which can equal From. It is absent for the Internet.
	To       string    `json:"to,omitempty"`
	Messages int       `json:"messages"` // number of messages, or of recipients if Reason is "held"
	Since    time.Time `json:"since"`    // when the oldest message was accepted
	// Reason is "sending", "unreachable", "no-gateway", "disk-full", "mailbox-full", "deferred" or "held".
	Reason QueueReason `json:"reason"`
	// IsOld is true if the office that holds the mail is down, so that this is from its last report.
	IsOld bool `json:"old,omitempty"`
}

// QueueReason is why mail is queued.
type QueueReason string

// The values of QueueReason.
const (
	QueueSending     QueueReason = "sending"      // nothing has failed
	QueueUnreachable QueueReason = "unreachable"  // there is no connection to the destination office
	QueueNoGateway   QueueReason = "no-gateway"   // no office that sends mail to the Internet is reachable
	QueueDiskFull    QueueReason = "disk-full"    // the destination office's disk is full
	QueueMailboxFull QueueReason = "mailbox-full" // a recipient of the oldest message is over quota
	QueueDeferred    QueueReason = "deferred"     // the last attempt failed temporarily
	QueueHeld        QueueReason = "held"         // an administrator must release or delete it
)

// OfficeHealth describes the condition of one office. It names no user and no message.
type OfficeHealth struct {
	// IsOld is true if the office is down or does not respond, so that its services and figures are those of its last report.
	IsOld bool `json:"old,omitempty"`
	// Diagnosis describes the office's condition in one English sentence.
	Diagnosis string `json:"diagnosis"`
	// NextStep says what to check. It is absent if nothing is wrong.
	NextStep string `json:"next_step,omitempty"`
	// Address is the last known IP address and UDP port of the office. It is absent for the responding office.
	Address string `json:"address,omitempty"`
	// Links has the connection between the office and each other office. While the office itself is unreachable, they
	// are as the other offices report them, and Route is "unknown" for those that have no current report.
	Links []OfficeLink `json:"links"`
	// Queues has the mail that is queued at the office, and the mail that is queued for it at other offices.
	Queues []QueueSummary `json:"queues,omitempty"`
	// AsOf is when the office reported its own queues and the fields below. It is absent if there is no report.
	AsOf           time.Time `json:"as_of,omitzero"`
	Started        time.Time `json:"started,omitzero"` // when Posthouse started at the office
	FreeDiskBytes  int64     `json:"free_disk_bytes"`  // space left for new mail
	TotalDiskBytes int64     `json:"total_disk_bytes"` // capacity of the disk that holds the mail
	// Traffic is what the office has exchanged with all other offices since Started.
	Traffic  []OfficeTraffic `json:"traffic,omitempty"`
	Services []OfficeService `json:"services,omitempty"` // the office's ports
	// CertificateIssuer is the CA of the certificate that the office serves for its host name.
	CertificateIssuer  string    `json:"certificate_issuer,omitempty"`
	CertificateExpires time.Time `json:"certificate_expires,omitzero"` // when that certificate expires
}

// OfficeTraffic counts one kind of traffic between an office and the other offices.
type OfficeTraffic struct {
	// Kind is "control" (settings, elections and status), "mail", "sessions" (users at another office) or "copies".
	Kind          string `json:"kind"`
	SentBytes     int64  `json:"sent_bytes"`     // bytes sent, without IP and UDP headers
	ReceivedBytes int64  `json:"received_bytes"` // bytes received, without IP and UDP headers
}

// OfficeService is a port of an office.
type OfficeService struct {
	Name     string `json:"name"`     // the protocol, such as "IMAPS"
	Protocol string `json:"protocol"` // "TCP" or "UDP"
	Port     int    `json:"port"`     // 0 if the configuration file turns the service off
	// IsListening is false if the service is turned off or its port could not be opened.
	IsListening bool `json:"listening"`
}
