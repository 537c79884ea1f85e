package backup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"

	"posthouse/appliance/data/backup/s3"
	"posthouse/mesh"
)

// The manifest of a large backup names *parts*, which list its files. The file names decide where a part ends, so successive
// backups share the parts in which nothing has changed.

const averagePartLength = 2048

// listedFile is an item of a part.
type listedFile struct {
	Name string `json:"name"`
	bucketFile
}

func partObject(of mesh.NodeID, sum string) string { return filesPrefix(of) + sum + ".list" }

// uploadParts uploads the parts of a complete manifest that are not among the stored objects, and returns the manifest that names them.
func (u bucketUpdate) uploadParts(ctx context.Context, m bucketManifest, stored map[string]s3.Object) (bucketManifest, error) {
	root := bucketManifest{Summary: m.Summary.stub(), Files: m.brief().Files}
	// The entry belongs to the stored format: a manifest is named by its hash, so every release must write the same bytes.
	root.Files[stubFile] = bucketFile{SHA256: "0", SizeBytes: 1}

	var part []listedFile
	for i, name := range m.Summary.Files {
		part = append(part, listedFile{name, m.Files[name]})
		isBoundary := crc32.ChecksumIEEE([]byte(name))%averagePartLength == 0
		if !isBoundary && len(part) < pageLength && i < len(m.Summary.Files)-1 {
			continue
		}

		b, err := encodePages(part)
		if err != nil {
			return root, err
		}
		sum := fmt.Sprintf("%x", sha256.Sum256(b))
		if object := partObject(u.of, sum); stored[object].SizeBytes != int64(len(b)) {
			if err := u.bucket.Write(ctx, object, b); err != nil {
				return root, err
			}
		}
		root.Parts = append(root.Parts, sum)
		part = part[:0]
	}
	return root, nil
}

// readChecked returns an object with a known SHA-256, or errManifest if it is missing or damaged.
func readChecked(ctx context.Context, bucket *s3.Bucket, object, sum string) ([]byte, error) {
	b, err := bucket.Read(ctx, object)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if fmt.Sprintf("%x", sha256.Sum256(b)) != sum {
		return nil, errManifest
	}
	return b, nil
}

func readPart(ctx context.Context, bucket *s3.Bucket, of mesh.NodeID, sum string) ([]listedFile, error) {
	b, err := readChecked(ctx, bucket, partObject(of, sum), sum)
	if err != nil {
		return nil, err
	}

	files, err := decodePages[listedFile](b)
	if err != nil {
		return nil, errManifest
	}
	return files, nil
}

// readWholeManifest is readBucketManifest with the files of all parts.
func readWholeManifest(ctx context.Context, bucket *s3.Bucket, of mesh.NodeID, e bucketEntry) (bucketManifest, error) {
	root, err := readBucketManifest(ctx, bucket, of, e)
	if err != nil || len(root.Parts) == 0 {
		return root, err
	}

	m := bucketManifest{Summary: root.Summary, Files: map[string]bucketFile{}}
	m.Summary.Files = nil
	m.Summary.Omitted = Omitted{}
	for _, sum := range root.Parts {
		files, err := readPart(ctx, bucket, of, sum)
		if err != nil {
			return bucketManifest{}, err
		}
		for _, f := range files {
			m.Summary.Files = append(m.Summary.Files, f.Name)
			m.Files[f.Name] = f.bucketFile
		}
	}
	return m, nil
}

// brief returns the manifest for the brief summary, or nil if that omits nothing.
func (m bucketManifest) brief() *bucketManifest {
	out := &bucketManifest{Summary: m.Summary.brief(), Files: map[string]bucketFile{}}
	if out.Summary.Omitted.Files == 0 {
		return nil
	}

	for _, name := range out.Summary.Files {
		if f, ok := m.Files[name]; ok {
			out.Files[name] = f
		}
	}
	return out
}
