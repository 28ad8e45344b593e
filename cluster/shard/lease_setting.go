package shard

import (
	"sync/atomic"
	"time"
)

// leaseRetention is how long after its last linearizable read a node keeps leases on all its replicas.
const leaseRetention = time.Minute

// LeaseSetting is a node's attitude to read leases. The zero value disables them.
type LeaseSetting struct {
	enabled  bool
	retiring atomic.Bool // never cleared
	// wantedUntil is the uptime until which the node requests leases.
	wantedUntil atomic.Int64
}

// Honoured reports whether the node requests, grants and honours leases.
func (l *LeaseSetting) Honoured() bool { return l.enabled }

// Retire stops a node that is shutting down from requesting or granting leases. It still honours existing ones.
func (l *LeaseSetting) Retire() { l.retiring.Store(true) }

// noteRead records a linearizable read at the given uptime.
func (l *LeaseSetting) noteRead(uptime time.Duration) {
	until := uptime + leaseRetention
	if until-time.Duration(l.wantedUntil.Load()) > time.Second { // rare stores keep the cache line shared
		l.wantedUntil.Store(int64(until))
	}
}

// isWanted reports whether the node requests leases at the given uptime.
func (l *LeaseSetting) isWanted(uptime time.Duration) bool {
	return !l.retiring.Load() && uptime < time.Duration(l.wantedUntil.Load())
}
