package placement

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize"
)

// Backlog describes the background work of one kind that waits on disk.
type Backlog struct {
	Kind string `json:"kind"`
	// Items is the number of items that wait. A large number is an estimate.
	Items int64 `json:"items"`
	// PerSecond is the rate at which items have recently been completed.
	PerSecond float64 `json:"perSecond"`
	// SecondsLeft is how long the slowest node needs at its recent rate, if no more items arrive. It is 0 if that is not
	// known, because a node has made no progress recently.
	SecondsLeft int64 `json:"secondsLeft,omitempty"`
	// Percent is how much of the whole job is done. Only the kinds CopyBacklog and IndexBacklog have it.
	Percent int `json:"percent,omitempty"`
	// Bytes is the disk space that the items of a CopyBacklog have yet to take, or 0 if that is not known.
	Bytes uint64 `json:"bytes,omitempty"`
}

// The kinds of backlog whose items are replicas.
const (
	// CopyBacklog counts the replicas that a repair, a drain or an addition has yet to copy.
	CopyBacklog = "copy"
	// IndexBacklog counts the replicas whose search index is being built.
	IndexBacklog = "index"
)

// ReplicaBacklogs returns the backlogs whose items are replicas.
func (s Status) ReplicaBacklogs() []Backlog {
	return slices.DeleteFunc(slices.Clone(s.Backlogs), func(b Backlog) bool { return !b.CountsReplicas() })
}

// CountsReplicas reports whether the backlog is a CopyBacklog or an IndexBacklog.
func (b Backlog) CountsReplicas() bool { return b.Kind == CopyBacklog || b.Kind == IndexBacklog }

// Summary describes a backlog of replicas in one line.
func (b Backlog) Summary() string {
	text := count(int(b.Items), "replica") + " to " + b.Kind
	if b.Bytes > 0 {
		text += " (" + humanize.IBytes(b.Bytes) + ")"
	}
	text += fmt.Sprintf(", %d%% done", b.Percent)
	if b.SecondsLeft <= 0 {
		return text + ", time left not known"
	}
	return text + ", about " + b.TimeLeft() + " left"
}

// TimeLeft formats SecondsLeft for display.
func (b Backlog) TimeLeft() string {
	const day = 24 * 60 * 60
	switch {
	case b.SecondsLeft <= 0:
		return "not known"
	case b.SecondsLeft >= 3*day:
		return fmt.Sprintf("%d days", b.SecondsLeft/day)
	}
	return (time.Duration(b.SecondsLeft) * time.Second).String()
}

// AddBacklogs adds nodes' backlogs to the cluster's totals.
func (s *Status) AddBacklogs(backlogs ...Backlog) {
	for _, b := range backlogs {
		i, found := slices.BinarySearchFunc(s.Backlogs, b, func(x, y Backlog) int { return cmp.Compare(x.Kind, y.Kind) })
		if !found {
			s.Backlogs = slices.Insert(s.Backlogs, i, b)
			continue
		}
		total := &s.Backlogs[i]
		total.Items += b.Items
		total.PerSecond += b.PerSecond
		total.Percent = min(total.Percent, b.Percent)
		if total.SecondsLeft == 0 || b.SecondsLeft == 0 {
			total.SecondsLeft = 0
		} else {
			total.SecondsLeft = max(total.SecondsLeft, b.SecondsLeft)
		}
	}
}
