package phonetest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"posthouse/appliance/webapp/activesync/wbxml"
)

// Folder is a phone's copy of a folder.
type Folder struct {
	ID, ParentID, Name, Key string
	Type                    int
	// Items has the ApplicationData of each item, by ServerId.
	Items map[string]*wbxml.Node
	// Last is the Collection element of the last response that reported on the phone's commands.
	Last *wbxml.Node
	// Window is the WindowSize.
	Window int

	commands   []*wbxml.Node // that the server has not acknowledged
	hasOptions bool
}

// SyncFolders updates the folder list.
func (p *Phone) SyncFolders() error {
	response, err := p.Try("<FolderHierarchy:FolderSync><SyncKey>%s</></>", cmp.Or(p.FolderKey, "0"))
	if response.Text("Status") == "9" && p.FolderKey != "" {
		p.FolderKey = ""
		return p.SyncFolders()
	}
	if response.Text("Status") != "1" {
		return cmp.Or(err, fmt.Errorf("status %s", response.Text("Status")))
	}
	previous := p.Folders
	if p.FolderKey == "" {
		p.Folders = map[string]*Folder{}
	}
	p.FolderKey = response.Text("SyncKey")
	for _, n := range response.Find("Changes").Children[1:] {
		id := n.Text("ServerId")
		if (p.Folders[id] == nil) != (n.Name == "Add") {
			p.T.Fatalf("unexpected %s", n)
		}
		if n.Name == "Delete" {
			delete(p.Folders, id)
			continue
		}
		f := cmp.Or(previous[id], &Folder{ID: id, Window: 25})
		f.ParentID = n.Text("ParentId")
		f.Name = n.Text("DisplayName")
		f.Type = n.Int("Type", 0)
		p.Folders[id] = f
	}

	for _, f := range p.Folders { // the schema puts an Update before the Add of its new parent
		if f.ParentID != "0" && p.Folders[f.ParentID] == nil {
			p.T.Fatalf("%s has no parent after %s", f.Name, response)
		}
	}
	return nil
}

// Path returns a folder's name with those of its parents.
func (p *Phone) Path(f *Folder) string {
	if f.ParentID == "0" {
		return f.Name
	}
	return p.Path(p.Folders[f.ParentID]) + "/" + f.Name
}

// Folder returns the folder with a path, without synchronizing it.
func (p *Phone) Folder(path string) *Folder {
	p.T.Helper()
	for _, f := range p.Folders {
		if p.Path(f) == path {
			return f
		}
	}
	p.T.Fatalf("the phone has no folder %s", path)
	return nil
}

// Open synchronizes the folder list and one folder, which must succeed.
func (p *Phone) Open(path string) *Folder {
	p.T.Helper()
	if err := p.SyncFolders(); err != nil {
		p.T.Fatal(err)
	}
	f := p.Folder(path)
	if err := p.Sync(f); err != nil {
		p.T.Fatal(err)
	}
	return f
}

// SyncAll synchronizes all folders.
func (p *Phone) SyncAll() error {
	err := p.SyncFolders()
	for _, id := range slices.Sorted(maps.Keys(p.Folders)) {
		if err == nil {
			err = p.Sync(p.Folders[id])
		}
	}
	return err
}

// Sync sends a folder's commands and fetches all its changes.
func (p *Phone) Sync(f *Folder) error {
	for range 1000 {
		hasMore, err := p.SyncOnce(f)
		if err != nil || !hasMore {
			return err
		}
	}
	p.T.Fatalf("the sync of %s does not end", f.Name)
	return nil
}

// SyncOnce makes one Sync request.
func (p *Phone) SyncOnce(f *Folder) (hasMore bool, err error) {
	request := Parse(p.T, fmt.Sprintf("<AirSync:Sync><Collections><Collection><SyncKey>%s</><CollectionId>%s</></></></>",
		cmp.Or(f.Key, "0"), f.ID))
	if collection := request.Find("Collections", "Collection"); f.Key != "" {
		collection.Add(wbxml.Int("WindowSize", f.Window))
		if !f.hasOptions {
			collection.Add(Parse(p.T, "<Options>"+p.Options+"</>"))
		}
		collection.Add(wbxml.New("Commands", f.commands...).UnlessEmpty())
	}
	response, err := p.sendProvisioned(request)
	result := response.Find("Collections", "Collection")
	switch {
	case err != nil:
		return false, err
	case result.Text("Status") == "3": // the phone starts over, and keeps only its new items (MS-ASCMD section 2.2.3.177.17)
		p.Reloads++
		f.Key = ""
		f.commands = slices.DeleteFunc(f.commands, func(n *wbxml.Node) bool { return n.Name != "Add" })
		return true, nil
	case result.Text("Status") != "1":
		return false, fmt.Errorf("sync %s: %s", f.Name, response)
	case f.Key == "":
		f.Key = result.Text("SyncKey")
		f.Items = map[string]*wbxml.Node{}
		f.hasOptions = false
		return true, nil
	}
	hasNews := result.Has("MoreAvailable") || result.Has("Commands")
	if hasNews && result.Text("SyncKey") == f.Key || len(result.Find("Commands").Elements()) > f.Window {
		p.T.Fatalf("an unchanged key or too many items in %s", result)
	}
	if len(f.commands) > 0 {
		f.Last = result
	}
	p.applyChanges(f, result)
	f.Key = result.Text("SyncKey")
	f.hasOptions = true
	f.commands = nil
	return result.Has("MoreAvailable"), nil
}

func (p *Phone) applyChanges(f *Folder, result *wbxml.Node) {
	for _, n := range result.Find("Commands").Elements() {
		id := n.Text("ServerId")
		data := n.Find("ApplicationData")
		switch {
		case (f.Items[id] == nil) != (n.Name == "Add") || len(id) > 64:
			p.T.Fatalf("unexpected %s in %s", n, f.Name)
		case n.Name == "Delete" || n.Name == "SoftDelete":
			delete(f.Items, id)
		case data.Has("Read") && !data.Has("Subject"): // a message's flags
			Merge(f.Items[id], data)
		default:
			f.Items[id] = data
		}
	}
	for _, n := range result.Find("Responses").All("Add") {
		for _, own := range f.commands {
			if own.Text("ClientId") == n.Text("ClientId") && n.Text("Status") == "1" {
				f.Items[n.Text("ServerId")] = own.Find("ApplicationData")
			}
		}
	}
}

// Merge replaces an item's fields with those in changes.
func Merge(item, changes *wbxml.Node) {
	item.Children = slices.DeleteFunc(item.Children, func(n *wbxml.Node) bool { return changes.Has(n.Name) })
	item.Add(changes.Children...)
}

// Fields converts XML to the ApplicationData for a folder's class.
func (p *Phone) Fields(f *Folder, text string) *wbxml.Node {
	space := cmp.Or(map[int]string{8: "Calendar", 13: "Calendar", 9: "Contacts", 14: "Contacts"}[f.Type], "Email")
	return wbxml.New("ApplicationData", Parse(p.T, "<"+space+":Item>"+text+"</>").Qualified()...)
}

// Add creates an item. Like the other changes, it reaches the server with the next Sync.
func (p *Phone) Add(f *Folder, fields string) {
	p.serial++
	f.Queue(wbxml.New("Add", wbxml.Int("ClientId", p.serial), p.Fields(f, fields)))
}

// Change edits an item. The phone sends only the changed fields of a message, and all of another item.
func (p *Phone) Change(f *Folder, id, fields string) {
	data := p.Fields(f, fields)
	Merge(f.Items[id], data)
	if slices.Contains([]int{8, 9, 13, 14}, f.Type) {
		data = f.Items[id]
	}
	f.Queue(wbxml.New("Change", wbxml.Text("ServerId", id), data))
}

// Delete removes an item.
func (f *Folder) Delete(id string) {
	delete(f.Items, id)
	f.Queue(wbxml.New("Delete", wbxml.Text("ServerId", id)))
}

// Queue adds any command to the next Sync.
func (f *Folder) Queue(command *wbxml.Node) { f.commands = append(f.commands, command) }

// Find returns the only item with a subject or a last name.
func (p *Phone) Find(f *Folder, title string) (id string, item *wbxml.Node) {
	p.T.Helper()
	count := 0
	for key, n := range f.Items {
		if n.Text("Subject")+n.Text("LastName") == title {
			count++
			id = key
		}
	}
	if count != 1 {
		p.T.Fatalf("%s has %q %d times: %.3000s", f.Name, title, count, fmt.Sprint(f.Items))
	}
	return id, f.Items[id]
}
