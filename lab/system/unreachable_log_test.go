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
			return strings.Contains(line, " level=DEBUG ")
		})
		seconds := max(time.Since(start).Seconds(), 4)
		if float64(len(lines)) > 2*seconds {
			t.Errorf("without %s, more than two lines a second:\n%s", n.id, strings.Join(lines, ""))
		}
		t.Logf("without %s: %d lines in %v", n.id, len(lines), time.Since(start))
	}
}

// A new cluster has nothing to backfill, so its log says only that the backfills are complete.
func TestIdleBackfillsLogNoLineForEachShard(t *testing.T) {
	t.Parallel()
	p := startProcess(t, builtBinary(t), "dev", "--patients", "0", "--shards", "2")
	awaitLong(t, "the backfills end", func() bool { return strings.Contains(p.log.String(), "backfills are complete") })
	if log := p.log.String(); strings.Contains(log, "is backfilled") || strings.Contains(log, "is reindexed") {
		t.Errorf("the node logs scans that changed nothing:\n%s", log)
	}
}
