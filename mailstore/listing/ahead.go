package listing

import (
	"posthouse/mailstore"
	"posthouse/mesh/panics"
)

// Filling a block from the log takes several times as long as using it. During a pass over a part of a folder that is not cached,
// other goroutines therefore fill the next blocks.
const (
	// blocksAhead is the number of blocks that are filled beyond the one that the reader needs.
	blocksAhead = 2
	// minPass is the number of lookups in a block after which all messages of the next ones are likely to be needed.
	minPass = blockSize / 2
)

// advance moves a column to another block.
func (r *Reader) advance(key fileKey) {
	col := key.column
	b := r.blocks[col]
	if key.block != b.key.block+1 {
		r.dropAhead(col)
	} else if b.lookups >= minPass && (b.added >= minRun || b.wasFilled) {
		for n := len(r.ahead[col]); n <= blocksAhead; n++ {
			done := make(chan *block, 1)
			r.ahead[col] = append(r.ahead[col], done)
			go r.fill(fileKey{r.key, key.block + uint32(n), col}, done)
		}
	}
	if len(r.ahead[col]) == 0 {
		b.enter(r.cache, key)
		return
	}
	r.cache.recycle(b)
	r.blocks[col], r.ahead[col] = <-r.ahead[col][0], r.ahead[col][1:]
}

// dropAhead waits for the blocks that are being filled, and discards them.
func (r *Reader) dropAhead(col column) {
	for _, done := range r.ahead[col] {
		r.cache.recycle(<-done)
	}
	r.ahead[col] = nil
}

// fill completes and stores a block, and sends it to done. It leaves out a message that it cannot read, so the reader gets the
// error if it needs that message.
func (r *Reader) fill(key fileKey, done chan<- *block) {
	b := r.cache.blocks.Get().(*block)
	b.key = key
	defer func() {
		if p := recover(); p != nil {
			panics.Report(r.cache.cfg.Log, "listing cache", p)
		}
		b.lookups, b.lastUID = 0, 0
		done <- b
	}()
	b.load(r.cache)
	helper := Reader{cache: r.cache, folder: r.folder, key: r.key}
	helper.blocks[key.column] = b
	infos, _ := r.folder.ListFrom(mailstore.UID(key.block*blockSize), make([]mailstore.Info, blockSize))
	for i := 0; i < len(infos) && uint32(infos[i].UID/blockSize) == key.block && !r.isClosed.Load(); i++ {
		if key.column == columnStructure {
			helper.Date(&infos[i])
		} else {
			helper.headerIn(key.column, &infos[i])
		}
	}
	b.wasFilled = b.save(r.cache)
}
