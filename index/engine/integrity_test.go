package engine

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Verifying a large index can take hours, during which bleve removes merged files.
func TestVerifyWhileFilesAreMerged(t *testing.T) {
	e := open(t, Options{BatchInterval: time.Hour, MaxSegmentDocuments: 1}) // so that only the test removes files
	for i := range uint64(3) {
		feed(t, e, entry{Shard: 1, Index: i + 1, ID: fmt.Sprint(i), Profile: 1, Document: named("smith", "19700314")})
		flush(t, e)
	}
	files, err := filepath.Glob(filepath.Join(e.options.Dir, "*.zap"))
	if err != nil || len(files) < 2 {
		t.Fatalf("the files are %q, %v", files, err)
	}
	verified := 0
	err = e.Verify(t.Context(), func(context.Context, int) error {
		for _, name := range files {
			_ = os.Remove(name)
		}
		verified++
		return nil
	})
	if err != nil || verified == 0 {
		t.Fatalf("%d pieces were read, and then: %v", verified, err)
	}
}

// A power loss soon after shutdown can leave an empty checksum file and an intact index.
func TestEmptyChecksumAfterPowerLoss(t *testing.T) {
	dir := t.TempDir()
	e := open(t, Options{Dir: dir})
	feed(t, e, entry{Shard: 1, Index: 1, ID: "a", Profile: 1, Document: named("smith", "19700314")})
	flush(t, e)
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(filepath.Join(dir, rootSum), 0); err != nil {
		t.Fatal(err)
	}
	wantFound(t, found(t, open(t, Options{Dir: dir}), []uint16{1}, is(family, "smith")), "1/a")
}
