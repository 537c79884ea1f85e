package phonetest

import (
	"errors"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/webapp/activesync/wbxml"
)

// Personality is the way in which a client holds and returns events and contacts. A test edits a held item with Merge.
type Personality interface {
	// Version returns the protocol version.
	Version() string
	// Supported returns the fields of a contact that the client declares when it sets up an address book.
	Supported() []string
	// HoldEvent and HoldContact return what the client keeps of the server's item.
	HoldEvent(item *wbxml.Node) *wbxml.Node
	HoldContact(item *wbxml.Node) *wbxml.Node
	// ReturnEvent returns the command, without a ServerId, for an edited event. edited is the event or one of its exceptions.
	ReturnEvent(event, edited *wbxml.Node) *wbxml.Node
	// ReturnContact returns the command, without a ServerId, for an edited contact.
	ReturnContact(contact *wbxml.Node) *wbxml.Node
}

const (
	compactTime = "20060102T150405Z"
	fullTime    = "2006-01-02T15:04:05.000Z"
)

func timeOf(n *wbxml.Node, name string) time.Time {
	t, _ := time.Parse(compactTime, n.Text(name)) // zero if it is missing
	return t
}

func timeField(name string, t time.Time) *wbxml.Node {
	return wbxml.Text(name, t.UTC().Format(compactTime))
}

func cloneNode(n *wbxml.Node) *wbxml.Node {
	copied := *n
	copied.Children = nil
	for _, child := range n.Children {
		copied.Add(cloneNode(child))
	}
	return &copied
}

// pickFields returns a copy of an element with only some children. Spaces separate their names.
func pickFields(n *wbxml.Node, names string) *wbxml.Node {
	picked := &wbxml.Node{Space: n.Space, Name: n.Name}
	for name := range strings.FieldsSeq(names) {
		if n.Has(name) {
			picked.Add(cloneNode(n.Find(name)))
		}
	}
	return picked
}

func dropFields(n *wbxml.Node, names ...string) {
	n.Children = slices.DeleteFunc(n.Children, func(child *wbxml.Node) bool { return slices.Contains(names, child.Name) })
}

func setFields(n *wbxml.Node, fields ...*wbxml.Node) { Merge(n, wbxml.New("", fields...)) }

func isBlank(n *wbxml.Node) bool { return n.Text() == "" && len(n.Elements()) == 0 }

func plainBody(item *wbxml.Node) *wbxml.Node {
	return wbxml.New("AirSyncBase:Body", wbxml.Int("Type", 1), wbxml.Text("Data", item.Text("Body", "Data")))
}

func changeOf(space string, item *wbxml.Node) *wbxml.Node {
	item.Space = space
	return wbxml.New("Change", wbxml.New("ApplicationData", item.Qualified()...))
}

// renumber gives the fields of a list their names in the order in which they appear.
func renumber(contact *wbxml.Node, names ...string) {
	next := 0
	for _, n := range contact.Children {
		if slices.Contains(names, n.Name) {
			n.Name = names[next]
			next++
		}
	}
}

// commonContactFields returns the fields that both personalities support.
func commonContactFields() []string {
	names := strings.Fields(`FirstName MiddleName LastName Title Suffix FileAs NickName YomiFirstName YomiLastName CompanyName JobTitle
		Department Email1Address Email2Address Email3Address MobilePhoneNumber BusinessPhoneNumber Business2PhoneNumber HomePhoneNumber
		Home2PhoneNumber BusinessFaxNumber HomeFaxNumber CarPhoneNumber RadioPhoneNumber PagerNumber AssistantPhoneNumber
		Spouse AssistantName Birthday Anniversary WebPage Picture`)
	for _, place := range []string{"Business", "Home", "Other"} {
		for _, part := range []string{"Street", "City", "State", "PostalCode", "Country"} {
			names = append(names, place+"Address"+part)
		}
	}
	return names
}

// Exception returns the exception of a held series for the occurrence with a regular start. It adds one if there is none.
func Exception(series *wbxml.Node, start time.Time) *wbxml.Node {
	for _, n := range series.Find("Exceptions").Elements() {
		if timeOf(n, "ExceptionStartTime").Equal(start) || timeOf(n, "InstanceId").Equal(start) {
			return n
		}
	}

	n := pickFields(series, "AllDayEvent Subject Location Body Sensitivity BusyStatus Reminder Attendees MeetingStatus")
	n.Space = ""
	n.Name = "Exception"
	length := timeOf(series, "EndTime").Sub(timeOf(series, "StartTime"))
	n.Add(timeField("ExceptionStartTime", start), timeField("StartTime", start), timeField("EndTime", start.Add(length)))

	if !series.Has("Exceptions") {
		series.Add(wbxml.New("Exceptions"))
	}
	series.Find("Exceptions").Add(n)
	return n
}

// Declare sets up an address book with the fields that a personality supports.
func (p *Phone) Declare(f *Folder, who Personality) {
	list := strings.Replace("<Contacts:"+strings.Join(who.Supported(), "/><Contacts:")+"/>", ":NickName", "2:NickName", 1)
	response := p.Do("<AirSync:Sync><Collections><Collection><SyncKey>0</><CollectionId>%s</><Supported>%s</></></></>", f.ID, list)
	f.Key = response.Text("Collections", "Collection", "SyncKey")
	f.Items = map[string]*wbxml.Node{}
}

// Upload sends a personality's command for an item. After a lost response, both clients repeat it under the same sync key.
func (p *Phone) Upload(f *Folder, id string, command *wbxml.Node) error {
	f.Queue(wbxml.New(command.Name, wbxml.Text("ServerId", id)).Add(command.Children...))
	for {
		if err := p.Sync(f); !errors.Is(err, ErrLost) {
			return err
		}
	}
}
