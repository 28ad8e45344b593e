package shard

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/storage/record"
)

// LeaseSetting says when the replicas of a node take read leases. With neither field set they never do.
type LeaseSetting struct {
	// Always: whenever they are read. Auto: in a cluster of several data centres, while reads outweigh writes.
	Always, Auto bool
	// Begun: the node heeds leases and tells the control group so. It stays set until the node ends.
	Begun atomic.Bool
}

// leaseDemand weighs the linearizable reads of a replica against the writes of its shard. A lease saves each of these reads a round
// trip to the leader, and costs each write one at most, so it pays while the reads are more.
//
// Reads and writes only count themselves. The counts go into a balance at most once in LeaseRenewed, so that an entry with
// hundreds of writes is weighed together with the reads around it. The balance is bounded, so that a change of the load shows after a
// few operations, and it fades, so that a replica that is no longer read gives its lease up.
type leaseDemand struct {
	reads, writes atomic.Int64 // since the balance was set

	mu      sync.Mutex
	balance float64       // in reads
	set     time.Duration // the uptime
}

const (
	// demandMost bounds the balance in both directions.
	demandMost = 8
	// demandWrite is what a write weighs in reads: a client that reads each record to change it gets no lease.
	demandWrite = 1.25
	// demandLeast is the balance above which a lease pays. After one read the balance stays there for one demandHalfLife,
	// after many for four.
	demandLeast    = 0.5
	demandHalfLife = 5 * time.Second
)

// countWrite counts a mutation that was applied. Those of the audit log do not count: reads cause them, and no client waits for them.
func (d *leaseDemand) countWrite(m *record.Mutation) {
	if len(m.Writes) == 0 || m.Writes[0].Key.Table != record.AuditBlocks && m.Writes[0].Key.Table != record.AuditIndexes {
		d.writes.Add(1)
	}
}

// pays reports whether a lease is worth its price at an uptime. That of the leader is free: no write waits for it.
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
	if passed >= LeaseRenewed {
		d.reads.Add(-reads)
		d.writes.Add(-writes)
		d.balance, d.set = min(max(balance, -demandMost), demandMost), uptime
	}
	return balance > demandLeast
}
