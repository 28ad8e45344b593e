package cluster

import (
	"time"

	"vertebra/cluster/control"
	"vertebra/cluster/datadir"
	"vertebra/cluster/jobs"
	"vertebra/cluster/shard"
	"vertebra/cluster/shard/candidates"
	"vertebra/cluster/shard/lease"
	"vertebra/storage"
	"vertebra/storage/sealed"
)

// Types of package shard that services use.
type (
	// BatchTxn is one transaction in a batch; see [Node.UpdateAll].
	BatchTxn = shard.BatchTxn
	// BatchResult is the result of a [BatchTxn].
	BatchResult = shard.BatchResult
	// TxnResult is the result of a transaction.
	TxnResult = shard.TxnResult
	// Freshness is a read's consistency requirement.
	Freshness = shard.Freshness
	// LogPosition is a position in one shard's log.
	LogPosition = shard.LogPosition
	// Machine describes how a node can notice that its machine was paused.
	Machine = shard.Machine
	// Position is the token that a client passes back to read its own writes.
	Position = shard.Position
	// RetryError is an error with a suggested retry delay.
	RetryError = shard.RetryError
	// RecallIndexing describes how records are indexed for recalls.
	RecallIndexing = candidates.RecallIndexing
	// ShardID numbers a shard; 0 is the control group.
	ShardID = shard.ShardID
	// View is a consistent snapshot of one shard.
	View = shard.View
)

// Types of package jobs that services use.
type (
	// Backfill creates derived data for records written by older releases.
	Backfill = jobs.Backfill
	// DeadLetter is a delivery that has permanently failed.
	DeadLetter = jobs.DeadLetter
	// RecentEvent is an event's type and time, without its content.
	RecentEvent = jobs.RecentEvent
	// Delivery is one event addressed to one target.
	Delivery = jobs.Delivery
	// QueuedDelivery is a delivery that awaits a retry, or has become a dead letter.
	QueuedDelivery = jobs.QueuedDelivery
	// Event is a committed event.
	Event = jobs.Event
	// EventID identifies an event by its position in a shard's log.
	EventID = jobs.EventID
	// Job performs the side effects of a TimerTask.
	Job = jobs.Job
	// Outbox configures event delivery.
	Outbox = jobs.Outbox
	// TaskKind is a class of jobs with its own concurrency limit.
	TaskKind = jobs.TaskKind
	// Queue describes a table that holds a queue of work in each slot.
	Queue = jobs.Queue
	// TimerFunc is the transaction function that runs when a record's timer fires.
	TimerFunc = jobs.TimerFunc
	// TimerTask handles a timer that has external side effects.
	TimerTask = jobs.TimerTask
	// TableCache is an in-memory cache of a control group table.
	TableCache = jobs.TableCache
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
	// RefusedError explains why an operator command is not allowed in the cluster's current state.
	RefusedError = control.RefusedError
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

// Errors documented in package datadir.
var (
	ErrDamaged = datadir.ErrDamaged
	ErrNoNode  = datadir.ErrNoNode
)

// ReadIdentity reads the identity from a stopped node's data directory; see datadir.ReadIdentity.
func ReadIdentity(dir string, keys *sealed.Keyring) (Identity, error) {
	return datadir.ReadIdentity(dir, keys)
}

// ReadReplicas calls look for each replica in a stopped node's data directory; see datadir.ReadReplicas.
func ReadReplicas(dir string, keys *sealed.Keyring, look func(*storage.View, *storage.Shard) error) error {
	return datadir.ReadReplicas(dir, keys, look)
}

// Errors documented in package control.
var (
	ErrDuplicateNode = control.ErrDuplicateNode
	ErrNoSuchShard   = control.ErrNoSuchShard
	ErrNotAdmitted   = control.ErrNotAdmitted
	ErrNotStandalone = control.ErrNotStandalone
	ErrRemoved       = control.ErrRemoved
	ErrTooOld        = control.ErrTooOld
)

// Errors documented in package jobs.
var (
	ErrLater           = jobs.ErrLater
	ErrNoDeadLetter    = jobs.ErrNoDeadLetter
	ErrNoneDeliverable = jobs.ErrNoneDeliverable
	ErrTimersLeft      = jobs.ErrTimersLeft
	ErrUndeliverable   = jobs.ErrUndeliverable
)

// AgeUnknown is the age of a view whose staleness has no known bound.
const AgeUnknown = shard.AgeUnknown

// The levels of Freshness.
const (
	Linearizable = shard.Linearizable
	Bounded      = shard.Bounded
	Positioned   = shard.Positioned
)

// Recent is [shard.Recent].
func Recent(maxAge time.Duration) Freshness { return shard.Recent(maxAge) }

// LeaseDuration is the maximum duration of a read lease.
const LeaseDuration = lease.VoterDuration

// SpanSnapshot is the name of the trace span for a snapshot transfer.
const SpanSnapshot = shard.SpanSnapshot

// Errors documented in package shard.
var (
	ErrBadPosition    = shard.ErrBadPosition
	ErrClosed         = shard.ErrClosed
	ErrContended      = shard.ErrContended
	ErrNoSuchNode     = shard.ErrNoSuchNode
	ErrOutcomeUnknown = shard.ErrOutcomeUnknown
	ErrOverloaded     = shard.ErrOverloaded
	ErrReadOnly       = shard.ErrReadOnly
	ErrStale          = shard.ErrStale
	ErrStep           = shard.ErrStep
	ErrTooBroad       = shard.ErrTooBroad
	ErrUnavailable    = shard.ErrUnavailable
	ErrUnknownQuery   = shard.ErrUnknownQuery
)

// ParsePosition parses a position token from a client.
func ParsePosition(s string) (Position, error) { return shard.ParsePosition(s) }

// CompressionBackfill returns [jobs.CompressionBackfill].
func CompressionBackfill() Backfill { return jobs.CompressionBackfill() }

// Constants documented in package jobs.
const (
	DefaultKeep = jobs.DefaultKeep
	WebhookWork = jobs.WebhookWork
)

// Functions documented in package jobs.
var (
	ReadDeadLetter   = jobs.ReadDeadLetter
	WriteDeadLetters = jobs.WriteDeadLetters
)
