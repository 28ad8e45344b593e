package consensus

import "github.com/hashicorp/raft"

// logCache holds a contiguous suffix of the log, so that replication and apply need not read recent entries from disk.
// It is bounded by count and by size, and is not safe for concurrent use.
//
// raft.LogCache is unsuitable: it limits only the count, although an entry can be 1 MiB, and it keeps each proposer's
// future alive.
type logCache struct {
	maxEntries, maxBytes int

	logs  []raft.Log // consecutive indexes
	bytes int
}

func (c *logCache) get(index uint64, l *raft.Log) bool {
	if len(c.logs) == 0 || index < c.logs[0].Index || index > c.logs[len(c.logs)-1].Index {
		return false
	}
	*l = c.logs[index-c.logs[0].Index]
	return true
}

// add appends entries and evicts the oldest ones that exceed the limits. Any entries that they replace must already be
// truncated. Evicted slots are freed when the slice is next reallocated.
func (c *logCache) add(logs []*raft.Log) {
	if n := len(c.logs); n > 0 && c.logs[n-1].Index+1 != logs[0].Index {
		c.logs, c.bytes = nil, 0
	}
	for _, l := range logs {
		c.logs = append(c.logs, *l)
		c.bytes += logEntrySize(l)
	}
	drop := 0
	for len(c.logs)-drop > c.maxEntries || (c.bytes > c.maxBytes && drop < len(c.logs)) {
		c.bytes -= logEntrySize(&c.logs[drop])
		c.logs[drop] = raft.Log{}
		drop++
	}
	c.logs = c.logs[drop:]
}

// truncate forgets everything at or above from.
func (c *logCache) truncate(from uint64) {
	for n := len(c.logs); n > 0 && c.logs[n-1].Index >= from; n = len(c.logs) {
		c.bytes -= logEntrySize(&c.logs[n-1])
		c.logs[n-1] = raft.Log{}
		c.logs = c.logs[:n-1]
	}
}

// compact forgets everything at or below to.
func (c *logCache) compact(to uint64) {
	for len(c.logs) > 0 && c.logs[0].Index <= to {
		c.bytes -= logEntrySize(&c.logs[0])
		c.logs[0] = raft.Log{}
		c.logs = c.logs[1:]
	}
}
