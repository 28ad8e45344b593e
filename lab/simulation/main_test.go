package simulation

import (
	"flag"
	"os"
	"runtime/debug"
	"testing"
)

func TestMain(m *testing.M) {
	flag.Parse()
	countLocksAsWaits()
	debug.SetGCPercent(400) // the heap is small, and the stacks of all goroutines are many
	os.Exit(m.Run())
}
