package system

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestRunbookOnShards runs the runbook's sections on splits and merges against a populated node.
func TestRunbookOnShards(t *testing.T) {
	t.Parallel()
	w, people := &pageWalk{t: t, binary: builtBinary(t)}, filepath.Join(t.TempDir(), "people")
	node := startServe(t, w.binary, t.TempDir(), "--shards", "2")
	w.admin = node.admin
	if err := os.WriteFile(people, []byte(w.syntheticPatients(100)), 0o600); err != nil {
		t.Fatal(err)
	}
	w.must("load", people, "--grpc", node.grpc, "--application", "test")
	_, sections, _ := strings.Cut(deployFile(t, "RUNBOOK.md"), "\n## More shards\n")
	sections, _, _ = strings.Cut(sections, "\n## More or fewer replicas\n")
	w.walk(sections, func(string) bool { return false })
	if shards := w.must("cluster", "shards"); !strings.Contains(shards, " 0-2047 ") || !strings.Contains(shards, " 2048-4095 ") {
		t.Errorf("the shards are\n%s", shards)
	}
	w.must("cluster", "check")
}
