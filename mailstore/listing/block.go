package listing

import "posthouse/mailstore"

// minRun is the number of messages of one block for which its file is worth reading, and the number of
// new entries for which it is worth writing. Fewer messages are cheaper to read from the log.
const minRun = 8

// block is a Reader's copy of the file that it is passing through, with the entries that it has added.
type block struct {
	key      fileKey
	lookups  int  // of different messages, since the reader entered the block
	isLoaded bool // the file was read, or there is none
	added    int  // the number of entries that the file lacks
	lastUID  mailstore.UID

	wasFilled bool // another goroutine read its messages from the log

	data []byte            // entries
	text string            // for columnStructure, a copy of data as of the load; decoded strings are parts of it
	ends [blockSize]uint32 // by slot, the offset in data of the end of the entry's head; 0 if there is no entry
	out  []byte            // for writing the file
}

// enter switches to another file. After a run of messages, the next is likely to be one too, and so its
// file is read at once.
func (b *block) enter(c *Cache, key fileKey) {
	wasRun := b.lookups >= minRun
	b.leave(c)
	b.key = key
	if wasRun {
		b.load(c)
	}
}

// leave saves the block and empties it.
func (b *block) leave(c *Cache) {
	b.save(c)
	*b = block{data: b.data[:0], out: b.out}
}

// save writes the file if enough was added, and reports whether that was the case.
func (b *block) save(c *Cache) bool {
	if b.added < minRun {
		return false
	}
	b.out, b.added = b.out[:0], 0
	for slot := range b.ends {
		b.out = append(b.out, b.entry(slot)...)
	}
	b.out = b.key.seal(b.out)
	c.write(b.key, b.out)
	return true
}

// recycle leaves a block and releases it.
func (c *Cache) recycle(b *block) {
	b.leave(c)
	c.blocks.Put(b)
}

// load adds the file's entries to those that were read from the log before.
func (b *block) load(c *Cache) {
	b.isLoaded = true
	if !c.use(b.key) {
		return
	}
	start := len(b.data)
	b.data = c.read(b.key, b.data)
	for offset, e := range entries(b.data, start) {
		if known := b.entry(e.slot()); known == nil {
			b.ends[e.slot()] = uint32(offset + entryHeadBytes)
		} else if known.identity() == e.identity() {
			b.added--
		}
	}
}

// entry returns the entry in a slot, or nil.
func (b *block) entry(slot int) entry {
	if b.ends[slot] == 0 {
		return nil
	}
	return entryAt(b.data[b.ends[slot]-entryHeadBytes:])
}

// lookup returns the value for a message of this block.
func (b *block) lookup(c *Cache, info *mailstore.Info) (value []byte, ok bool) {
	if info.UID != b.lastUID {
		b.lastUID = info.UID
		if b.lookups++; b.lookups >= minRun && !b.isLoaded {
			b.load(c)
		}
	}
	e := b.entry(int(info.UID % blockSize))
	if e == nil || e.identity() != identityOf(info) {
		return nil, false
	}
	return e.value(), true
}

// asString returns the value that lookup returned for a message as a string, without a copy if it came from
// the file.
func (b *block) asString(info *mailstore.Info, value []byte) string {
	if b.isLoaded && b.text == "" {
		b.text = string(b.data)
	}
	if start := int(b.ends[info.UID%blockSize]); start+len(value) <= len(b.text) {
		return b.text[start : start+len(value)]
	}
	return string(value)
}

// add stores the value for a message of this block.
func (b *block) add(info *mailstore.Info, value []byte) {
	if len(value) <= maxValueBytes {
		b.ends[info.UID%blockSize] = uint32(len(b.data) + entryHeadBytes)
		b.data = appendEntry(b.data, info, value)
		b.added++
	}
}
