package engine

import (
	"fmt"
	"testing"

	"go.uber.org/goleak"

	"vertebra/lab/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(testenv.Suite{M: m}) }

func ExampleMetrics() {
	fmt.Print(Metrics{Documents: 3, Segments: 1, DiskBytes: 4096, Batches: 2, Persisted: 1, Indexed: 5})
	// Output:
	// documents 3 in 1 segments, 4 KiB on disk
	// queue 0, oldest 0s
	// batches 2 (1 on disk) of 5 documents in 0s, 0 failures
	// searches 0
}
