package labtest

import (
	"os"
	"testing"
)

// CheckAtomicUpdate calls update twice, and fails the test unless the second call replaces the file. An update in place
// leaves a partial file if the node loses power during the write.
func CheckAtomicUpdate(t testing.TB, path string, update func() error) {
	t.Helper()
	var versions [2]os.FileInfo
	for i := range versions {
		err := update()
		if err == nil {
			versions[i], err = os.Stat(path)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if os.SameFile(versions[0], versions[1]) {
		t.Errorf("%s was written in place; want it replaced", path)
	}
}
