package archiving

import (
	"context"
	"errors"
	"time"

	"posthouse/transport/archive"
)

// indexEvery is how often new records are indexed. Until then, a search reads them directly.
const indexEvery = time.Minute

// newIndexer returns a function that updates the search indexes of this office's archive and of its copies of other archives.
func (a *Archives) newIndexer() func(context.Context) error {
	indexer := archive.NewIndexer(a.Env.Disk)
	return func(ctx context.Context) error {
		if a.Store.Journal().Full() { // the remaining space is reserved for deleting mail
			return nil
		}
		err := indexer.Update(ctx, a.dir())
		for _, of := range a.storedCopies() {
			err = errors.Join(err, indexer.Update(ctx, a.copyDir(of)))
		}
		return err
	}
}
