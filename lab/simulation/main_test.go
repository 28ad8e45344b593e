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
	debug.SetGCPercent(400) // the heap is small, but there are many stacks to scan
	os.Exit(m.Run())
}
