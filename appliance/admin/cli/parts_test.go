package cli

import (
	"os"
	"path/filepath"
	"testing"

	"posthouse/appliance/data/backup/s3/s3test"
	"posthouse/mesh/directory/slapdtest"
)

// The scripts in testdata/part need other people's programs.
func TestPartScripts(t *testing.T) {
	s := slapdtest.Start(t, slapdtest.RFC2307("Plzen", 3))
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, s.CA, 0o600); err != nil {
		t.Fatal(err)
	}
	runScripts(t, "testdata/part", "DIRECTORY", s.URL, "DIRECTORY_CA", ca, "BASE", slapdtest.Base, "READER", slapdtest.Reader)
}

// The script in testdata/bucket backs up to a real S3 server, and restores from it.
func TestPartBucket(t *testing.T) {
	endpoint, _ := s3test.Start(t)
	runScripts(t, "testdata/bucket", "S3", endpoint)
}
