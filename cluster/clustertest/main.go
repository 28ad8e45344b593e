package clustertest

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"vertebra/lab/testenv"
)

var readLeases = flag.Bool("read-leases", false, "run all clusters of nodes with read leases")

// Main runs the tests of a package with their files in memory, and exits. It fails if a test leaves a store open. It
// runs more tests at once than there are cores, because the tests that run in real time mostly wait.
func Main(m *testing.M) {
	_ = flag.Set("test.parallel", strconv.Itoa(testsPerCore*runtime.GOMAXPROCS(0))) // a value on the command line is parsed later
	status := testenv.Suite{M: m}.Run()
	// A leaked node slows later tests. Detect it by its store, because gossip goroutines briefly outlive a closed node.
	if left := goleak.Find(); status == 0 && left != nil && strings.Contains(left.Error(), "vertebra/storage.(*scheduler)") {
		fmt.Println("a test has left a store open:", left)
		status = 1
	}
	os.Exit(status)
}
