package background

import "time"

// Kind is a kind of background work. Its share depends on its weight, however many goroutines it has.
type Kind uint8

// The kinds of background work.
const (
	Load          Kind = iota // parsing and validating loaded records
	Export                    // bulk exports and their downloads
	Submission                // files of submitted activity
	BatchTrace                // files of traces
	Quality                   // duplicate checks of loaded patients
	Index                     // the search index
	AuditIndex                // the index of the audit log
	Apply                     // applying the log entries that background work proposed
	Flush                     // writing memtables to disk
	Compaction                // merging the store's tables
	Backup                    // reading shards for a backup
	Copy                      // snapshot transfers, and new replicas that catch up
	Split                     // preparing a shard for a split
	Backfill                  // updating records that an earlier release wrote
	Collection                // removing old versions
	Scrub                     // verifying and re-encrypting files
	QualityChange             // duplicate checks of patients whom a client has created or changed
	QualityCount              // the count of all patients' data quality issues
	Rematch                   // further attempts to find the patient of a submitted line or a death registration
	Task                      // timers' jobs that have no kind of their own
	Timer                     // timers' transactions
	TimerBacklog              // the same, when many of one table are due at once
	kinds
)

// Unmetered marks work that mostly waits for another system, or that meters its own steps. [Scheduler.Begin] admits it
// at once and charges nothing.
const Unmetered = kinds

// weight returns the kind's part of the share, relative to the other kinds that are in debt. The check of a changed
// patient is expected within a minute, so it outweighs a load's backlog and the compactions that follow the load.
func (k Kind) weight() time.Duration {
	if k == QualityChange {
		return 4
	}
	return 1
}

// String returns the kind's label in metrics.
func (k Kind) String() string {
	return [kinds + 1]string{
		"load", "export", "submission", "batch_trace", "quality", "index", "audit_index", "apply", "flush", "compaction",
		"backup", "copy", "split", "backfill", "collection", "scrub", "quality_change", "quality_count", "rematch",
		"task", "timer", "timer_backlog", "unmetered",
	}[k]
}
