package control

import (
	"log/slog"

	"vertebra/cluster/versions"
)

// versionLog logs each rise of the cluster version, because a rise ends the chance to roll an upgrade back. One
// goroutine owns it.
type versionLog struct {
	log *slog.Logger
	// last is the version that was last observed, or 0.
	last int
}

// observe compares the cluster version with the last one. It ignores a state in which a node has not recorded its
// version yet, as when it joins, because the cluster version is then the oldest for a moment.
func (l *versionLog) observe(e *ClusterState) {
	if !e.Stored || e.nodesBefore(versions.Release1) != "" {
		return
	}
	if l.last != 0 && e.Version > l.last {
		l.log.Info("the cluster version has risen: nodes can no longer be rolled back to the previous release",
			"from", l.last, "to", e.Version)
	}
	l.last = e.Version
}
