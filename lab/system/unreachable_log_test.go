package system

import (
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/lab/testenv"
)

// A node logs only a few lines about unreachable peers, however many shards there are. With one node down, all shards
// have leaders; with two down, none has.
func TestUnreachablePeersLogFewLines(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	binary, nodes := builtBinary(t), threeNodes(t)
	// The debug lines only show the test how often the node has tried to connect.
	serveThree(t, binary, nodes, "--shards", "40", "--log-level", "debug")
	log := nodes[0].log.String
	for _, n := range nodes[1:] {
		before := len(log())
		n.Kill()
		awaitLong(t, "the log says that "+n.id+" is away", func() bool {
			return strings.Contains(log()[before:], `msg="peer is unreachable" peer=`+n.id+"@")
		})
		before, start := len(log()), time.Now()
		awaitLong(t, "n1 keeps trying to reach "+n.id, func() bool {
			return strings.Count(log()[before:], `msg="cannot connect to peer" peer=`+n.id+"@") >= 8
		})
		lines := slices.DeleteFunc(slices.Collect(strings.Lines(log()[before:])), func(line string) bool {
			// A new cluster reports each backfill a few times, whether or not its peers are reachable.
			return strings.Contains(line, " level=DEBUG ") || strings.Contains(line, `msg="a shard is backfilled"`)
		})
		seconds := max(time.Since(start).Seconds(), 4)
		if float64(len(lines)) > 2*seconds {
			t.Errorf("without %s, more than two lines a second:\n%s", n.id, strings.Join(lines, ""))
		}
		t.Logf("without %s: %d lines in %v", n.id, len(lines), time.Since(start))
	}
}
