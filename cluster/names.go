package cluster

import (
	"vertebra/cluster/control"
	"vertebra/cluster/datadir"
	"vertebra/cluster/jobs"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard"
	"vertebra/cluster/shard/candidates"
	"vertebra/cluster/shard/lease"
	"vertebra/storage"
	"vertebra/storage/sealed"
)

// Types of packages requests and shard that other packages use.
type (
	// Machine describes how a node can notice that its machine was paused.
	Machine = shard.Machine
	// RecallIndexing describes how records are indexed for recalls.
	RecallIndexing = candidates.RecallIndexing
	// View is a consistent snapshot of one shard.
	View = requests.View
)

// Types of package jobs that other packages use.
type (
	// Backfill creates derived data for records written by older releases.
	Backfill = jobs.Backfill
	// Queue describes a table that holds a queue of work in each slot.
	Queue = jobs.Queue
)

// Types of package control that other packages use.
type (
	// Comparison reports the progress of a consistency check of one shard's replicas.
	Comparison = control.Comparison
	// Centres implements the operator commands for data centres and maintenance windows.
	Centres = control.Centres
	// Versions implements the operator command that ends a rollback window.
	Versions = control.Versions
	// BootstrapInfo holds the settings with which a cluster was bootstrapped.
	BootstrapInfo = control.BootstrapInfo
	// Network configures communication with the other nodes of a cluster.
	Network = control.Network
	// PeriodicExchange configures a periodic, best-effort exchange of data between nodes.
	PeriodicExchange = control.PeriodicExchange
)

// Types of package datadir that other packages use.
type (
	// EncryptionStatus describes how a node's files are encrypted.
	EncryptionStatus = datadir.EncryptionStatus
	// Identity identifies the node that owns a data directory.
	Identity = datadir.Identity
)

// ReadIdentity reads the identity from a stopped node's data directory; see datadir.ReadIdentity.
func ReadIdentity(dir string, keys *sealed.Keyring) (Identity, error) {
	return datadir.ReadIdentity(dir, keys)
}

// ReadReplicas calls look for each replica in a stopped node's data directory; see datadir.ReadReplicas.
func ReadReplicas(dir string, keys *sealed.Keyring, look func(*storage.View, *storage.Shard) error) error {
	return datadir.ReadReplicas(dir, keys, look)
}

// LeaseDuration is the maximum duration of a read lease.
const LeaseDuration = lease.VoterDuration

// SpanSnapshot is the name of the trace span for a snapshot transfer.
const SpanSnapshot = shard.SpanSnapshot

// CompressionBackfill returns [jobs.CompressionBackfill].
func CompressionBackfill() Backfill { return jobs.CompressionBackfill() }
