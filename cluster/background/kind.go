package background

// Kind is a kind of background work. Kinds get equal shares, however many goroutines each of them has.
type Kind uint8

// The kinds of background work.
const (
	Load       Kind = iota // parsing and validating loaded records
	Export                 // bulk exports and their downloads
	Submission             // files of submitted activity
	BatchTrace             // files of traces
	Quality                // duplicate checks
	Index                  // the search index
	AuditIndex             // the index of the audit log
	Apply                  // applying the log entries that background work proposed
	Flush                  // writing memtables to disk
	Compaction             // merging the store's tables
	Backup                 // reading shards for a backup
	Copy                   // snapshot transfers, and new replicas that catch up
	Split                  // preparing a shard for a split
	Backfill               // updating records that an earlier release wrote
	Collection             // removing old versions
	Scrub                  // verifying and re-encrypting files
	kinds
)

// String returns the kind's label in metrics.
func (k Kind) String() string {
	return [kinds]string{
		"load", "export", "submission", "batch_trace", "quality", "index", "audit_index", "apply", "flush", "compaction",
		"backup", "copy", "split", "backfill", "collection", "scrub",
	}[k]
}
