package leasepolicy

import (
	"sync/atomic"
	"time"
)

const (
	// retention is how long after its last linearizable read a node keeps leases on all its replicas.
	retention = time.Minute
	// MaxAge is how recently a replica without a lease must have caught up in order to request one. A replica that does
	// not follow the log would only delay writes.
	MaxAge = time.Second
)

// Setting decides whether a node wants leases. Only a node that is being read does, so writes never wait for an idle
// one. It is safe for concurrent use.
type Setting struct {
	enabled  bool
	started  time.Time
	declines atomic.Bool
	retiring atomic.Bool // never cleared
	// wantedUntil is the time, counted from started, until which the node requests leases.
	wantedUntil atomic.Int64
}

// NewSetting returns the setting of a node that starts now.
func NewSetting(enabled bool, now time.Time) *Setting {
	return &Setting{enabled: enabled, started: now}
}

// Honoured reports whether the node's shards may use leases.
func (s *Setting) Honoured() bool { return s.enabled }

// Decline sets whether the node does without leases of its own. It still makes promises to other nodes.
func (s *Setting) Decline(declines bool) { s.declines.Store(declines) }

// Declines reports whether the node must neither request nor use a lease.
func (s *Setting) Declines() bool { return s.declines.Load() }

// Retire stops a node that is shutting down from requesting leases. It still makes promises to other nodes.
func (s *Setting) Retire() { s.retiring.Store(true) }

// IsRetiring reports whether Retire has been called.
func (s *Setting) IsRetiring() bool { return s.retiring.Load() }

// NoteRead records a linearizable read.
func (s *Setting) NoteRead(now time.Time) {
	until := now.Sub(s.started) + retention
	if until-time.Duration(s.wantedUntil.Load()) > time.Second { // rare stores keep the cache line shared
		s.wantedUntil.Store(int64(until))
	}
}

// Wants reports whether the node requests leases.
func (s *Setting) Wants(now time.Time) bool {
	return !s.Declines() && !s.IsRetiring() && now.Sub(s.started) < time.Duration(s.wantedUntil.Load())
}
