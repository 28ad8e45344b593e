package clustertest

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
)

// SnapshotLog is a log handler that counts the snapshots of shard 1 that a node has installed.
type SnapshotLog struct {
	// If set, Installed runs after each snapshot, before the replica applies any entry.
	Installed func()

	mu    sync.Mutex
	count int
}

// Count returns the number of snapshots so far.
func (l *SnapshotLog) Count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.count
}

// Enabled implements slog.Handler.
func (l *SnapshotLog) Enabled(context.Context, slog.Level) bool { return true }

// WithAttrs implements slog.Handler.
func (l *SnapshotLog) WithAttrs([]slog.Attr) slog.Handler { return l }

// WithGroup implements slog.Handler.
func (l *SnapshotLog) WithGroup(string) slog.Handler { return l }

// Handle implements slog.Handler.
func (l *SnapshotLog) Handle(_ context.Context, line slog.Record) error {
	if !strings.HasPrefix(line.Message, "installed a snapshot") {
		return nil
	}
	for a := range line.Attrs {
		if a.Key == "shard" && fmt.Sprint(a.Value.Any()) == "1" {
			l.note()
		}
	}
	return nil
}

func (l *SnapshotLog) note() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count++
	if l.Installed != nil {
		l.Installed()
	}
}
