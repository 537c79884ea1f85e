package unattended

import (
	"os"
	"path/filepath"

	"github.com/diskfs/go-diskfs/backend/file"
	"github.com/diskfs/go-diskfs/filesystem/iso9660"
)

const sectorBytes = 2048

// writeISO returns an image with the given files. Rock Ridge and Joliet keep their names, which plain ISO 9660 cannot.
// The library reads the files only from a directory.
func writeISO(label string, files map[string][]byte) ([]byte, error) {
	dir, err := os.MkdirTemp("", "posthouse-disk-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	content := filepath.Join(dir, "content")
	err = os.Mkdir(content, 0o700)
	if err != nil {
		return nil, err
	}
	for name, data := range files {
		err = os.WriteFile(filepath.Join(content, name), data, 0o600)
		if err != nil {
			return nil, err
		}
	}
	image, err := os.Create(filepath.Join(dir, "image"))
	if err != nil {
		return nil, err
	}
	defer image.Close()
	volume, err := iso9660.Create(file.New(image, false), 0, 0, sectorBytes, content)
	if err != nil {
		return nil, err
	}
	err = volume.Finalize(iso9660.FinalizeOptions{VolumeIdentifier: label, RockRidge: true, Joliet: true, Normalize: true})
	if err != nil {
		return nil, err
	}
	return os.ReadFile(image.Name())
}
