package placement

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
)

// CopyPhase says what a [Copy] is doing.
type CopyPhase string

// The phases of a copy.
const (
	// CopyWaiting means that no source has accepted the request for a snapshot.
	CopyWaiting CopyPhase = "waiting"
	// CopyPreparing means that the source is scanning the shard, after which the size is known.
	CopyPreparing CopyPhase = "preparing"
	// CopyReceiving means that the snapshot is arriving.
	CopyReceiving CopyPhase = "receiving"
	// CopyCatchingUp means that the replica is applying the entries that followed the snapshot.
	CopyCatchingUp CopyPhase = "catching up"
)

// Copy describes a replica that is receiving a snapshot, or catching up after one.
type Copy struct {
	Shard ShardID   `json:"shard"`
	Node  string    `json:"node"`
	Phase CopyPhase `json:"phase"`
	// Stalled means that the copy has made no progress for so long that the log is no longer retained for it.
	Stalled bool `json:"stalled,omitempty"`
	// Bytes is how much of the snapshot's BytesTotal has arrived. Tables count with their size on disk.
	Bytes      uint64 `json:"bytes"`
	BytesTotal uint64 `json:"bytesTotal"`
	// EntriesBehind is the number of log entries that the replica has yet to apply while it catches up.
	EntriesBehind uint64 `json:"entriesBehind,omitempty"`
	// SecondsLeft is how long the phase will last at its recent rate, or 0 if that is not known.
	SecondsLeft int64 `json:"secondsLeft,omitempty"`
}

// WithBehind returns g with a server's own report that it has not caught up, although it may have stored the whole log.
func (g Group) WithBehind(s Server) Group {
	g.CaughtUp = slices.DeleteFunc(slices.Clone(g.CaughtUp), func(other Server) bool { return other == s })
	if slices.Contains(g.Servers, Replica{g.Shard, s, Voter}) {
		lag := map[Server]time.Duration{s: BriefLag} // a measured lag is at least as long
		maps.Copy(lag, g.Lag)
		g.Lag = lag
	}
	return g
}

// isCopying reports whether a node's replica is receiving a snapshot, or catching up after one.
func (s Status) isCopying(shard ShardID, node string) bool {
	return slices.ContainsFunc(s.Copies, func(c Copy) bool { return c.Shard == shard && c.Node == node })
}

// AddCopies adds the copies that nodes have reported. Call it before [Status.AddHealth], which judges their voters.
func (s *Status) AddCopies(copies ...Copy) {
	s.Copies = append(s.Copies, copies...)
	slices.SortFunc(s.Copies, func(a, b Copy) int {
		return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.Node, b.Node))
	})
}

// copyTable writes a table of the copies, if there are any.
func copyTable(b *strings.Builder, copies []Copy) {
	if len(copies) == 0 {
		return
	}
	table(b, "COPY OF\tTO\tNOW\tPROGRESS\tDONE IN", len(copies), func(i int) string {
		c := copies[i]
		phase := string(c.Phase)
		if c.Stalled {
			phase += ", stalled"
		}
		left := Backlog{SecondsLeft: c.SecondsLeft}.TimeLeft()
		return fmt.Sprintf("%d\t%s\t%s\t%s\t%s", c.Shard, c.Node, phase, c.progress(), left)
	})
}

// progressShare returns the share of the snapshot that has arrived, from 0 to 1.
func (c Copy) progressShare() float64 {
	switch {
	case c.Phase == CopyCatchingUp:
		return 1
	case c.BytesTotal == 0:
		return 0
	}
	return min(float64(c.Bytes)/float64(c.BytesTotal), 1)
}

// progress formats the copy's progress for display.
func (c Copy) progress() string {
	switch {
	case c.Phase == CopyCatchingUp:
		return fmt.Sprintf("%d behind", c.EntriesBehind)
	case c.BytesTotal == 0:
		return "-"
	}
	return fmt.Sprintf("%d%% of %s", 100*c.Bytes/c.BytesTotal, humanize.IBytes(c.BytesTotal))
}
