package testenv

import (
	"flag"
	"os"
	"runtime"
	"runtime/debug"
	"testing"
)

// memoryPerCore is the soft limit of a suite's memory for each core. More cores run more tests at once.
const memoryPerCore = 1 << 30

// Suite runs the tests of a package at less cost.
//
// The garbage collector gets a node's setting, because Go's default makes it run very often on a small heap. It
// also gets a limit unless GOMEMLIMIT sets one, because that setting lets the garbage of closed nodes grow to many GiB.
//
// The directories of t.TempDir are on a file system in memory, because starting a node creates and syncs many small
// files. Suite uses the usual directory if the machine has no such file system with enough space, if TMPDIR or GOTMPDIR
// is set, and for benchmarks and fuzzing. The file system may not allow programs to run from it.
type Suite struct{ M *testing.M }

// Run runs the tests and returns their exit status.
func (m Suite) Run() int {
	debug.SetGCPercent(400)
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(memoryPerCore * int64(runtime.GOMAXPROCS(0)))
	}
	flag.Parse()
	root := memoryFileSystem()
	chosen := os.Getenv("TMPDIR") != "" || os.Getenv("GOTMPDIR") != ""
	if root == "" || chosen || flag.Lookup("test.bench").Value.String() != "" || flag.Lookup("test.fuzz").Value.String() != "" {
		return m.M.Run()
	}
	if dir, err := os.MkdirTemp(root, "vertebra-test"); err == nil {
		defer os.RemoveAll(dir)
		_ = os.Setenv("GOTMPDIR", dir) // the name and the value are valid
	}
	return m.M.Run()
}
