package activesync

import (
	"cmp"
	"errors"
	"math"
	"reflect"
	"slices"
	"time"

	"posthouse/appliance/webapp/activesync/items"
	"posthouse/appliance/webapp/activesync/wbxml"
)

// The status codes of Sync (MS-ASCMD section 2.2.3.177.17).
const (
	syncBadKey         status = 3
	syncMalformed      status = 4
	syncRetryLater     status = 5
	syncBadItem        status = 6
	syncServerWins     status = 7
	syncNotFound       status = 8
	syncFoldersChanged status = 12
	syncIncomplete     status = 13
	syncBadInterval    status = 14
	syncTooManyFolders status = 15
)

const (
	defaultWindow = 100
	maxWindow     = 512
	// A response takes no further items after responseBytes or responseTime. It then arrives within 20 s at 2 Mbit/s.
	responseBytes = 2 << 20
	responseTime  = 10 * time.Second
	// undoBytesPerField counts against responseBytes, so that header.Undo fits into its row.
	undoBytesPerField = 50
)

// source connects the sync engine to the items of a folder.
type source interface {
	// list returns the items that the device should have, the most important first.
	list() ([]listed, error)
	// exists reports whether an item that list leaves out is still in the folder, and merely too old.
	exists(id string) bool
	// render returns an item's fields, and the entry for a device that has them. isUpdate permits leaving out those that cannot change.
	render(id string, isUpdate bool) (*wbxml.Node, *entry, error)
	// apply performs a device's command, and updates its id and known.
	apply(*edit) error
}

// edit is a device's Add, Change or Delete.
type edit struct {
	*wbxml.Node
	id    string // "" for an Add
	known *entry // nil if the device does not have the item
	// token is the same for each retry of the command, and differs from that of any other.
	token       string
	isPermanent bool        // a deleted message does not go to Trash
	reply       *wbxml.Node // the ApplicationData of the response
}

func (r *request) sourceOf(f *folder, s *snapshot) source {
	if f.class == mailClass {
		return &mailSource{r, f, s.Options}
	}
	objects := r.objectsOf(f, s.Options)
	objects.items.Supported = s.Supported
	return objects
}

// options are a device's choices for a folder. They are stored, because it need not repeat them.
type options struct {
	Filter         int                    `cbor:"1,keyasint,omitempty"`
	Bodies         []items.BodyPreference `cbor:"2,keyasint,omitempty"`
	MIMESupport    int                    `cbor:"3,keyasint,omitempty"`
	MIMETruncation int                    `cbor:"4,keyasint,omitempty"` // bytes; 0 is no limit
	BodyPart       *items.BodyPreference  `cbor:"5,keyasint,omitempty"`
	// HasWholeConversations extends Filter to the older messages of each conversation.
	HasWholeConversations bool `cbor:"6,keyasint,omitempty"`
}

func readOptions(n *wbxml.Node) options {
	o := options{Filter: n.Int("FilterType", 0), Bodies: items.ReadBodyPreferences(n), MIMESupport: n.Int("MIMESupport", 0)}
	sizes := []int{1, 4096, 5120, 7168, 10240, 20480, 51200, 102400} // MS-ASCMD section 2.2.3.111
	if i := n.Int("MIMETruncation", len(sizes)); i < len(sizes) {
		o.MIMETruncation = sizes[i]
	}
	if p := items.ReadBodyPreference(n.Find("BodyPartPreference")); p.Type == items.HTMLBody {
		o.BodyPart = &p
	}
	return o
}

// since returns the start of the period that the device wants, or the zero time. It changes once a day.
func (o options) since(now time.Time) time.Time {
	days := []int{0, 1, 3, 7, 14, 31, 92, 184} // MS-ASCMD section 2.2.3.68.2
	if o.Filter == 0 || o.Filter >= len(days) {
		return time.Time{}
	}
	return time.Date(now.Year(), now.Month(), now.Day()-days[o.Filter], 0, 0, 0, 0, now.Location())
}

// applyOptions enters the choices in a Collection element.
func (s *snapshot) applyOptions(collection *wbxml.Node, class string) {
	o := s.Options
	for _, n := range collection.All("Options") {
		if cmp.Or(n.Text("Class"), class) == class {
			o = readOptions(n)
		}
	}
	if mode := collection.Find("ConversationMode"); mode != nil {
		o.HasWholeConversations = mode.Value != "0"
	}
	if !reflect.DeepEqual(o, s.Options) {
		s.Options = o
		s.needsNextKey = true
	}

	if supported := collection.Find("Supported"); supported != nil && s.givenKey == initialKey {
		s.Supported = []string{}
		for _, n := range supported.Children {
			if !slices.Contains(s.Supported, n.Name) {
				s.Supported = append(s.Supported, n.Name)
			}
		}
	}
}

func (r *request) sync() (*wbxml.Node, error) {
	isRepeat := r.body == nil
	if err := r.recallIdleSync(); err != nil {
		return nil, err
	}
	collections := r.body.Find("Collections").All("Collection")
	seconds := r.body.Int("HeartbeatInterval", 60*r.body.Int("Wait", 0))
	switch {
	case len(collections) == 0 || r.body.Has("Partial"):
		return nil, syncIncomplete
	case len(collections) > maxFolders:
		return r.root(syncTooManyFolders.element(), wbxml.Int("Limit", maxFolders)), nil
	case seconds != 0 && seconds != permittedWait(seconds):
		limit := permittedWait(seconds)
		if r.body.Has("Wait") {
			limit /= 60
		}
		return r.root(syncBadInterval.element(), wbxml.Int("Limit", limit)), nil
	}
	isWaiting := false
	check := func(all folders) (*wbxml.Node, error) {
		if isWaiting && r.session.idleSync != r.body { // a later Sync has made this one's keys outdated
			return nil, errSuperseded
		}
		isWaiting = true
		return r.syncAll(all, collections, isRepeat || seconds != 0)
	}
	if seconds == 0 {
		return r.inTurn(check)
	}
	response, err := r.wait(seconds, check)
	if errors.Is(err, errSuperseded) {
		return nil, nil
	}
	return response, err
}

var errSuperseded = errors.New("the device has made a later request")

// recallIdleSync replaces an empty request with the previous one. That is kept only after an empty response, because the device
// may have missed any other.
func (r *request) recallIdleSync() error {
	if err := acquire(r.ctx, r.session.turn); err != nil {
		return err
	}
	r.body = cmp.Or(r.body, r.session.idleSync)
	r.session.idleSync = nil
	<-r.session.turn
	return nil
}

// budget is what remains for the items of a response.
type budget struct {
	items, bytes int
	deadline     time.Time
	isUsed       bool
}

func (b *budget) isSpent() bool {
	return b.isUsed && (b.items <= 0 || b.bytes <= 0 || time.Now().After(b.deadline))
}

func sizeOf(n *wbxml.Node) int {
	size := len(n.Text())
	for _, child := range n.Elements() {
		size += sizeOf(child)
	}
	return size
}

func windowOf(n *wbxml.Node, standard int) int {
	return min(cmp.Or(n.Int("WindowSize", standard), maxWindow), maxWindow)
}

// syncAll returns the response for all collections. If omitsUnchanged is set, that may be nil.
func (r *request) syncAll(all folders, collections []*wbxml.Node, omitsUnchanged bool) (*wbxml.Node, error) {
	r.session.idleSync = nil
	b := &budget{items: windowOf(r.body, maxWindow), bytes: responseBytes, deadline: time.Now().Add(responseTime)}
	results := wbxml.New("Collections")
	for _, n := range collections {
		if all.byID(n.Text("CollectionId")) == nil {
			return nil, syncFoldersChanged
		}
	}
	for _, n := range collections {
		f := all.byID(n.Text("CollectionId"))
		key, parts, err := r.syncFolder(f, n, b)
		outcome, err := statusOf(err)
		if err != nil {
			return nil, err
		}
		if omitsUnchanged && key == n.Text("SyncKey") && outcome == success {
			continue
		}
		result := wbxml.New("Collection", wbxml.Text("SyncKey", cmp.Or(key, initialKey)), wbxml.Text("CollectionId", f.id))
		results.Add(result.Add(outcome.element()).Add(parts...))
	}
	if len(results.Children) > 0 {
		return r.root(results), nil
	}
	if !r.isLarge {
		r.session.idleSync = r.body
	}
	return nil, r.checkHierarchy(all, syncFoldersChanged)
}

// syncFolder applies a device's commands and then collects the server's. It returns the next key and the rest of the response.
func (r *request) syncFolder(f *folder, collection *wbxml.Node, b *budget) (key string, parts []*wbxml.Node, err error) {
	s, err := r.resume(f.id, collection.Text("SyncKey"))
	if err != nil {
		return "", nil, err
	}
	s.applyOptions(collection, f.class)
	from := r.sourceOf(f, s)
	responses, err := r.applyCommands(s, from, collection, b)
	if err != nil {
		return "", nil, err
	}
	isCurrent := false
	if s.givenKey != initialKey && collection.Text("GetChanges") != "0" {
		pending, err := r.pendingChanges(f, s, from)
		if err != nil {
			return "", nil, err
		}
		changes, hasMore := r.renderChanges(s, from, pending, windowOf(collection, defaultWindow), b)
		if hasMore {
			s.needsNextKey = true // Android takes an unchanged key for a loop
			parts = append(parts, wbxml.New("MoreAvailable"))
		}
		parts = append(parts, changes.UnlessEmpty())
		isCurrent = !hasMore
	}
	if err := cmp.Or(r.ctx.Err(), s.commit()); err != nil {
		return "", nil, err
	}
	if isCurrent {
		r.session.current[f.id] = s.Key + f.stamp
	}
	return s.Key, append(parts, responses.UnlessEmpty()), nil
}

// pendingChanges compares a folder with a snapshot, unless neither has changed since they were equal.
func (r *request) pendingChanges(f *folder, s *snapshot, from source) ([]difference, error) {
	if !s.needsNextKey && r.session.current[f.id] == s.Key+f.stamp {
		return nil, nil
	}
	if err := s.load(); err != nil {
		return nil, err
	}
	list, err := from.list()
	if err != nil {
		return nil, err
	}
	pending := s.compare(list)
	if len(pending) == 0 && !s.needsNextKey {
		r.session.current[f.id] = s.Key + f.stamp
	}
	return pending, nil
}

func (r *request) renderChanges(s *snapshot, from source, pending []difference, window int, b *budget) (_ *wbxml.Node, hasMore bool) {
	changes := wbxml.New("Commands")
	for _, d := range pending {
		if len(changes.Children) == window || b.isSpent() || r.ctx.Err() != nil {
			return changes, true
		}
		if _, isEdited := s.nextUndo[d.id]; isEdited { // the device must learn the result of its own command first
			hasMore = true
			continue
		}
		change := wbxml.New(d.verb, wbxml.Text("ServerId", d.id))
		var known *entry
		if d.verb != "Delete" {
			item, e, err := from.render(d.id, d.verb == "Change")
			if err != nil { // it must not hold up the others, and is tried again after the folder's next change
				r.h.Log.Info("cannot send an item to a phone", "user", r.who.Address, "item", d.id, "err", err)
				continue
			}
			if _, isMail := from.(*mailSource); isMail && d.verb == "Change" {
				omitUnchangedCategories(item, s.entries[d.id].Version, e.Version)
			}
			change.Add(applicationData(item))
			known = e
		} else if from.exists(d.id) {
			change.Name = "SoftDelete" // MS-ASCMD section 2.2.3.172
		}
		b.bytes -= undoBytesPerField * len(s.entries[d.id].Fields)
		s.set(d.id, known)
		changes.Add(change)
		b.items--
		b.bytes -= sizeOf(change)
		b.isUsed = true
	}
	return changes, hasMore
}

func applicationData(item *wbxml.Node) *wbxml.Node {
	return wbxml.New("ApplicationData", item.Qualified()...).UnlessEmpty()
}

func (r *request) applyCommands(s *snapshot, to source, collection *wbxml.Node, b *budget) (*wbxml.Node, error) {
	responses := wbxml.New("Responses")
	for _, n := range collection.Find("Commands").Elements() {
		if s.givenKey == initialKey || !slices.Contains([]string{"Add", "Change", "Delete", "Fetch"}, n.Name) {
			return nil, syncMalformed
		}
		if err := s.load(); err != nil {
			return nil, err
		}
		s.needsNextKey = true
		e := &edit{Node: n, isPermanent: collection.Text("DeletesAsMoves") == "0"}
		if n.Name != "Add" {
			e.id = n.Text("ServerId")
			e.known = s.get(e.id)
		}
		e.token = digest(r.deviceID, s.givenKey, e.id, n.Text("ClientId"))
		var err error
		if n.Name == "Fetch" {
			err = r.fetchInSync(e, to, b)
		} else {
			err = to.apply(e)
			s.setByDevice(e.id, e.known)
		}
		outcome, err := statusOf(ifGone(err, syncNotFound))
		if err != nil {
			return nil, err
		}
		responses.Add(e.response(outcome))
	}
	return responses, nil
}

func (r *request) fetchInSync(e *edit, from source, b *budget) (err error) {
	if int64(-b.bytes) > r.h.Company.MaxMessageBytes() {
		return syncRetryLater
	}
	if mail, ok := from.(*mailSource); ok && !r.body.Has("Collections", "Collection", "Options") { // the limits are for previews
		from = &mailSource{r, mail.folder, mail.options.withoutLimits()}
	}
	e.reply, _, err = from.render(e.id, false)
	b.bytes -= sizeOf(e.reply)
	return err
}

func (o options) withoutLimits() options {
	o.MIMETruncation = 0
	o.BodyPart = nil
	o.Bodies = slices.Clone(o.Bodies)
	for i := range o.Bodies {
		o.Bodies[i].MaxBytes = math.MaxInt32
	}
	return o
}

// response returns the element for Responses, or nil if the device needs none (MS-ASCMD section 2.2.3.7.2).
func (e *edit) response(outcome status) *wbxml.Node {
	isDone := outcome == success || e.Name == "Delete" && outcome == syncNotFound
	if isDone && e.Name != "Add" && e.reply == nil {
		return nil
	}
	n := wbxml.New(e.Name, wbxml.Optional("ClientId", e.Text("ClientId")))
	if isDone || e.Name != "Add" {
		n.Add(wbxml.Optional("ServerId", e.id))
	}
	return n.Add(wbxml.Optional("AirSyncBase:InstanceId", e.Text("InstanceId")), outcome.element(), applicationData(e.reply))
}

func (r *request) estimate() (*wbxml.Node, error) {
	return r.inTurn(func(all folders) (*wbxml.Node, error) {
		response := r.root()
		for _, n := range r.body.Find("Collections").All("Collection") {
			count, err := r.estimateFolder(all.byID(n.Text("CollectionId")), n)
			outcome, err := statusOf(err)
			if err != nil {
				return nil, err
			}
			result := wbxml.New("Collection", wbxml.Text("CollectionId", n.Text("CollectionId")), wbxml.Int("Estimate", count))
			response.Add(wbxml.New("Response", outcome.element(), result))
		}
		return response, nil
	})
}

func (r *request) estimateFolder(f *folder, collection *wbxml.Node) (int, error) {
	const unknownFolder, notSynchronized, badKey status = 2, 3, 4 // MS-ASCMD section 2.2.3.177.7
	if f == nil {
		return 0, unknownFolder
	}
	if collection.Text("SyncKey") == initialKey {
		return 0, notSynchronized
	}
	var pending []difference
	s, err := r.resume(f.id, collection.Text("SyncKey"))
	if err == nil {
		s.applyOptions(collection, f.class)
		pending, err = r.pendingChanges(f, s, r.sourceOf(f, s))
	}
	if errors.Is(err, syncBadKey) {
		return 0, badKey
	}
	return len(pending), err
}
