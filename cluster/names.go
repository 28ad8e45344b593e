package cluster

import (
	"vertebra/cluster/control"
	"vertebra/cluster/folder"
	"vertebra/cluster/jobs"
	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/sealed"
)

// What the services above name of a shard.
type (
	// Ask is one of several decisions that are taken together (Node.DecideAll).
	Ask = shard.Ask
	// Answer is what became of an Ask.
	Answer = shard.Answer
	// Decided is what came of a decision.
	Decided = shard.Decided
	// Freshness is how new what is read has to be.
	Freshness = shard.Freshness
	// Place is where a shard is: an index of its log.
	Place = shard.Place
	// Position is where several shards are, as clients carry it from a write to their next read.
	Position = shard.Position
	// RetryError says how long to wait before a call is made again.
	RetryError = shard.RetryError
	// Recalled says how what people were given is found.
	Recalled = shard.Recalled
	// ShardID numbers a shard; 0 is the control group.
	ShardID = shard.ShardID
	// View is what one shard looks like at one position.
	View = shard.View
)

// What the services above name of the jobs that shards have.
type (
	// Backfill gives records what earlier builds did not write.
	Backfill = jobs.Backfill
	// DeadLetter is a delivery that its target does not take.
	DeadLetter = jobs.DeadLetter
	// RecentEvent says that a subject had an event.
	RecentEvent = jobs.RecentEvent
	// Delivery is an event on its way to one target.
	Delivery = jobs.Delivery
	// Event is an event with its place in a log.
	Event = jobs.Event
	// EventID is an event's place.
	EventID = jobs.EventID
	// Job is a task that runs.
	Job = jobs.Job
	// Outbox says where events go.
	Outbox = jobs.Outbox
	// TaskKind sorts tasks that must not hold each other up.
	TaskKind = jobs.TaskKind
	// TimerRule says what is done with a record that comes due.
	TimerRule = jobs.TimerRule
	// TimerTask does something outside of the cluster when a record comes due.
	TimerTask = jobs.TimerTask
	// Follower is kept current with a table of the control group.
	Follower = jobs.Follower
)

// What others name of a node's part in the control group.
type (
	// Comparison is how far the comparison of one shard's replicas is.
	Comparison = control.Comparison
	// Formed is what a cluster was formed with.
	Formed = control.Formed
	// Network is how a node reaches the others of its cluster.
	Network = control.Network
	// RefusedError says why something that was asked for must not be done as things are.
	RefusedError = control.RefusedError
	// Telling is what every node tells every other one again and again.
	Telling = control.Telling
)

// What others name of a node's data folder.
type (
	// EncryptionStatus says how a node's files are encrypted.
	EncryptionStatus = folder.EncryptionStatus
	// Identity is the node that a data folder belongs to.
	Identity = folder.Identity
)

// The errors of data folders, which have their meaning there.
var (
	ErrDamaged = folder.ErrDamaged
	ErrNoNode  = folder.ErrNoNode
)

// ReadIdentity returns the node that the data folder of a stopped one belongs to; see folder.ReadIdentity.
func ReadIdentity(dir string, keys *sealed.Keyring) (Identity, error) {
	return folder.ReadIdentity(dir, keys)
}

// ReadReplicas has a function look at each replica in the folder of a node that does not run; see folder.ReadReplicas.
func ReadReplicas(dir string, keys *sealed.Keyring, look func(*storage.View, *storage.Shard) error) error {
	return folder.ReadReplicas(dir, keys, look)
}

// The errors of the control group, which have their meaning there.
var (
	ErrCopied      = control.ErrCopied
	ErrNoSuchShard = control.ErrNoSuchShard
	ErrNotAdmitted = control.ErrNotAdmitted
	ErrNotAlone    = control.ErrNotAlone
	ErrRemoved     = control.ErrRemoved
	ErrTooOld      = control.ErrTooOld
)

// The errors of jobs, which have their meaning there.
var (
	ErrLater           = jobs.ErrLater
	ErrNoDeadLetter    = jobs.ErrNoDeadLetter
	ErrNoneDeliverable = jobs.ErrNoneDeliverable
	ErrTimersLeft      = jobs.ErrTimersLeft
	ErrUndeliverable   = jobs.ErrUndeliverable
)

// AgeUnknown is the age of what may be of any.
const AgeUnknown = shard.AgeUnknown

// The levels of Freshness.
const (
	Linearizable = shard.Linearizable
	Bounded      = shard.Bounded
	Positioned   = shard.Positioned
)

// LeaseGiven is for how long a read lease can last.
const LeaseGiven = shard.LeaseGiven

// SpanSnapshot is the span of the copying of a shard.
const SpanSnapshot = shard.SpanSnapshot

// The cluster versions from which on services write what older builds cannot read.
const (
	VersionFirstSignals    = shard.VersionFirstSignals
	VersionMerges          = shard.VersionMerges
	VersionAuditIndex      = shard.VersionAuditIndex
	VersionHookReasons     = shard.VersionHookReasons
	VersionImmunisations   = shard.VersionImmunisations
	VersionReferrals       = shard.VersionReferrals
	VersionMessagePeople   = shard.VersionMessagePeople
	VersionMessagePlaces   = shard.VersionMessagePlaces
	VersionRestrictions    = shard.VersionRestrictions
	VersionSessionEnds     = shard.VersionSessionEnds
	VersionStatedRoles     = shard.VersionStatedRoles
	VersionTidyPeople      = shard.VersionTidyPeople
	VersionMatching        = shard.VersionMatching
	VersionQuality         = shard.VersionQuality
	VersionBulk            = shard.VersionBulk
	VersionUnusual         = shard.VersionUnusual
	VersionNumericLots     = shard.VersionNumericLots
	VersionPostcodeSectors = shard.VersionPostcodeSectors
	VersionUnidentified    = shard.VersionUnidentified
)

// The errors of shards, which have their meaning there.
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

// ParsePosition reads a position as clients send it.
func ParsePosition(s string) (Position, error) { return shard.ParsePosition(s) }
