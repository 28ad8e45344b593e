package storage_test

import (
	"testing"

	"vertebra/lab/labdisk"
	"vertebra/storage"
)

// Callers record that a copy exists as soon as Copy returns, so the copy must survive a power failure even if Copy had
// to create its parent directories.
func TestCopyIntoNewDirectoriesIsDurable(t *testing.T) {
	disk := labdisk.NewVolatile()
	store, err := storage.Open("/node", storage.Options{FS: disk})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	for _, dir := range []string{"/node/copy", "/node/new/copy", "/node/very/deep/copy"} {
		if err := store.Copy(dir); err != nil {
			t.Fatal(err)
		}
		restarted, err := disk.AfterCrash(0, 1)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := restarted.Stat(dir + "/" + storage.StateDir); err != nil {
			t.Errorf("the copy in %s was lost: %v", dir, err)
		}
	}
}
