package shard

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/storage/record"
)

// LeaseSetting controls when a node's replicas request read leases. The zero value disables them.
type LeaseSetting struct {
	// Always requests leases for every replica that is being read. Auto requests them only in a cluster with several
	// data centres, while reads outweigh writes.
	Always, Auto bool

	honoured, retiring atomic.Bool // neither is ever cleared
}

// Honour makes the node honour leases until it exits. Call it before advertising that to the control group.
func (l *LeaseSetting) Honour() { l.honoured.Store(true) }

// Honoured reports whether the node honours leases.
func (l *LeaseSetting) Honoured() bool { return l.honoured.Load() }

// Retire stops a node that is shutting down from requesting or granting leases. It still honours existing ones.
func (l *LeaseSetting) Retire() { l.retiring.Store(true) }

// leaseDemand weighs a replica's linearizable reads against its shard's writes. A lease saves each read a round trip to
// the leader and costs each write at most one, so it is worthwhile while reads dominate.
//
// Reads and writes only increment counters. These are folded into a balance at most once per LeaseRenewalAge, so that an
// entry with hundreds of writes is weighed against the reads around it. The balance is clamped so that it reacts
// quickly to a new workload, and decays so that an idle replica drops its lease.
type leaseDemand struct {
	reads, writes atomic.Int64 // since the last update of balance

	mu      sync.Mutex
	balance float64       // in reads
	set     time.Duration // uptime of the last update
}

const (
	// maxDemand bounds the balance in both directions.
	maxDemand = 8
	// demandWrite is the weight of a write, in reads. It exceeds 1 so that a read-modify-write workload gets no lease.
	demandWrite = 1.25
	// minDemand is the balance above which a lease is worthwhile. One read keeps the balance above it for one
	// demandHalfLife, and many reads for four.
	minDemand      = 0.5
	demandHalfLife = 5 * time.Second
)

// countWrite counts an applied mutation. It ignores audit writes, which are caused by reads and delay no client.
func (d *leaseDemand) countWrite(m *record.Mutation) {
	if len(m.Writes) == 0 || m.Writes[0].Key.Table != record.AuditBlocks && m.Writes[0].Key.Table != record.AuditIndexes {
		d.writes.Add(1)
	}
}

// pays reports whether a lease is worthwhile at the given uptime. A leader's own lease delays no writes, so it ignores
// them.
func (d *leaseDemand) pays(uptime time.Duration, leads bool) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	reads, writes := d.reads.Load(), d.writes.Load()
	change := float64(reads)
	if !leads {
		change -= demandWrite * float64(writes)
	}
	passed := max(0, uptime-d.set)
	balance := d.balance*math.Exp2(-passed.Seconds()/demandHalfLife.Seconds()) + change
	if passed >= LeaseRenewalAge {
		d.reads.Add(-reads)
		d.writes.Add(-writes)
		d.balance, d.set = min(max(balance, -maxDemand), maxDemand), uptime
	}
	return balance > minDemand
}
