package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// peerMessagePrefixes returns the prefixes of messages that raft logs repeatedly while a peer is unreachable, hundreds per second
// on a node with many shards. They are demoted to debug level, since the transport reports an outage once and
// OnLeadership reports elections.
func peerMessagePrefixes() []string {
	return []string{
		"failed to heartbeat to", "failed to contact", "failed to appendEntries to", "failed to pipeline appendEntries",
		"failed to start pipeline replication to", "failed to make requestVote RPC", "failed to send snapshot to", "failed to install snapshot",
		"heartbeat timeout reached", "Election timeout reached", "new leader elected, stepping down", "peer has newer term, stopping replication",
		"rejecting vote request since", "rejecting pre-vote request since", "duplicate requestVote from",
		"appendEntries rejected, sending older logs", "installSnapshot rejected to", "failed to get previous log", "previous log term mis-match",
		"no known peers, aborting election", "not part of stable configuration, aborting election",
	}
}

// isRoutine reports whether a warning or an error of raft needs no operator.
func isRoutine(msg string, args []any) bool {
	if msg == "failed to get log" {
		// A leader sends a snapshot in place of compacted entries. If its own state needs a missing entry, raft panics.
		return slices.ContainsFunc(args, func(arg any) bool {
			err, _ := arg.(error)
			return errors.Is(err, raft.ErrLogNotFound)
		})
	}
	return slices.ContainsFunc(peerMessagePrefixes(), func(prefix string) bool { return strings.HasPrefix(msg, prefix) })
}

// quorumLostMessage is the only sign that raft gives of why a leader steps down.
const quorumLostMessage = "failed to contact quorum of nodes, stepping down"

// newRaftLogger forwards raft's messages to slog, one level lower. Routine messages go to debug. In place of
// quorumLostMessage it calls onQuorumLost, on raft's main loop.
func newRaftLogger(to *slog.Logger, onQuorumLost func()) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "raft", Level: hclog.Off, Output: io.Discard})
	l.RegisterSink(&slogSink{to, onQuorumLost})
	return l
}

// slogSink implements hclog.SinkAdapter.
type slogSink struct {
	to           *slog.Logger
	onQuorumLost func()
}

// Accept implements hclog.SinkAdapter.
func (s slogSink) Accept(name string, level hclog.Level, msg string, args ...any) {
	if msg == quorumLostMessage {
		s.onQuorumLost()
		return
	}
	at := slog.LevelDebug
	if !isRoutine(msg, args) {
		switch level {
		case hclog.Error:
			at = slog.LevelWarn
		case hclog.Warn:
			at = slog.LevelInfo
		}
	}
	if !s.to.Enabled(context.Background(), at) {
		return
	}
	args = slices.Clone(args)
	for i, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 { // which only hclog knows how to render
			args[i] = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
	}
	s.to.Log(context.Background(), at, name+": "+msg, args...)
}
