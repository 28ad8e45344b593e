package cluster

import (
	"time"

	"vertebra/cluster/base"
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

// Types of packages base, requests and shard that services use.
type (
	// BatchTxn is one transaction in a batch; see [Node.UpdateAll].
	BatchTxn = base.BatchTxn
	// BatchResult is the result of a [BatchTxn].
	BatchResult = base.BatchResult
	// TxnResult is the result of a transaction.
	TxnResult = base.TxnResult
	// Freshness is a read's consistency requirement.
	Freshness = base.Freshness
	// LogPosition is a position in one shard's log.
	LogPosition = base.LogPosition
	// Machine describes how a node can notice that its machine was paused.
	Machine = shard.Machine
	// PauseMark is the point from which a request relies on the node's own look-ups; see [Node.MarkPauses].
	PauseMark = shard.PauseMark
	// Premise is a write's reliance on the node's replica of the control group.
	Premise = base.Premise
	// PremiseKey is the context key of a [Premise].
	PremiseKey = base.PremiseKey
	// Position is the token that a client passes back to read its own writes.
	Position = base.Position
	// RetryError is an error with a suggested retry delay.
	RetryError = base.RetryError
	// RecallIndexing describes how records are indexed for recalls.
	RecallIndexing = candidates.RecallIndexing
	// ShardID numbers a shard; 0 is the control group.
	ShardID = base.ShardID
	// View is a consistent snapshot of one shard.
	View = requests.View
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
	ErrReverted      = control.ErrReverted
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
const AgeUnknown = base.AgeUnknown

// The levels of Freshness.
const (
	Linearizable = base.Linearizable
	Bounded      = base.Bounded
	Positioned   = base.Positioned
)

// PauseMemory is [base.PauseMemory].
const PauseMemory = base.PauseMemory

// Recent is [base.Recent].
func Recent(maxAge time.Duration) Freshness { return base.Recent(maxAge) }

// LeaseDuration is the maximum duration of a read lease.
const LeaseDuration = lease.VoterDuration

// SpanSnapshot is the name of the trace span for a snapshot transfer.
const SpanSnapshot = shard.SpanSnapshot

// Errors documented in package base.
var (
	ErrBadPosition    = base.ErrBadPosition
	ErrClosed         = base.ErrClosed
	ErrContended      = base.ErrContended
	ErrNoSuchNode     = base.ErrNoSuchNode
	ErrOutcomeUnknown = base.ErrOutcomeUnknown
	ErrOverloaded     = base.ErrOverloaded
	ErrReadOnly       = base.ErrReadOnly
	ErrStale          = base.ErrStale
	ErrStep           = base.ErrStep
	ErrTooBroad       = base.ErrTooBroad
	ErrUnavailable    = base.ErrUnavailable
	ErrUnknownQuery   = base.ErrUnknownQuery
)

// ParsePosition parses a position token from a client.
func ParsePosition(s string) (Position, error) { return base.ParsePosition(s) }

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
