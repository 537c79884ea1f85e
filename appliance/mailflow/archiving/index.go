package archiving

import (
	"context"
	"errors"
	"time"

	"posthouse/transport/archive"
)

// indexEvery is how often new records are indexed. Until then, a search reads them directly.
const indexEvery = time.Minute

// indexTurn bounds the work between two pauses of indexEvery, so that rebuilding a large index takes a third of one core.
const indexTurn = 30 * time.Second

// newIndexer returns a function that updates the search indexes of this office's archive and of its copies of other archives.
func (a *Archives) newIndexer() func(context.Context) error {
	indexer := archive.NewIndexer(a.Env.Disk)
	return func(ctx context.Context) error {
		if a.Store.Journal().Full() { // the remaining space is reserved for deleting mail
			return nil
		}

		ctx, cancel := context.WithTimeout(ctx, indexTurn)
		defer cancel()
		err := indexer.Update(ctx, a.dir())
		for _, of := range a.storedCopies() {
			err = errors.Join(err, indexer.Update(ctx, a.copyDir(of)))
		}
		return err
	}
}
