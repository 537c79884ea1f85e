package compose

import (
	"context"
	"io"
	"slices"
	"time"

	"posthouse/mailstore/access"
)

// StoredFiles returns those of an edit's files that mail has, with their sizes. It changes nothing.
func (e *Edit) StoredFiles(ctx context.Context, mail access.Mail) ([]File, error) {
	stored, err := openSources(ctx, mail, e.merge(nil).Files)
	if err != nil {
		return nil, err
	}
	defer stored.close()
	for i, part := range stored.parts {
		stored.files[i].Size = part.Size
	}
	return stored.files, nil
}

// Encode writes an edit as a message of at most maxBytes without saving it. The files come from its uploads and from
// mail, which is only read and may be nil. It fails with a *MissingFilesError or a *TooLargeError.
func (e *Edit) Encode(ctx context.Context, w io.Writer, mail access.Mail, date time.Time, maxBytes int64) error {
	draft := e.merge(nil)
	stored, err := openSources(ctx, mail, draft.Files)
	if err != nil {
		return err
	}
	defer stored.close()
	merger := &fileMerger{stored: stored, uploads: e.Uploads, onUpload: func(*Upload) {}, images: map[string]bool{}}
	if err := Encode(w, &draft, date, merger.next, maxBytes); err != nil {
		return err
	}
	wasUploaded := func(f File) bool { return f.IsInline() && merger.images[f.ContentID] }
	return missingFilesError(slices.DeleteFunc(stored.missing, wasUploaded))
}

// missingFilesError returns a *MissingFilesError, or nil if there are no files.
func missingFilesError(files []File) error {
	if len(files) == 0 {
		return nil
	}
	missing := &MissingFilesError{}
	for _, f := range files {
		missing.Names = append(missing.Names, f.Name)
	}
	return missing
}
