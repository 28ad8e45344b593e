package service

import (
	"time"

	"vertebra/api/framework/mirror"
	"vertebra/api/framework/txn"
	"vertebra/index"
	"vertebra/storage/record"
)

// Storage describes a service's records to the node, before it opens its shards. All functions must be pure.
type Storage struct {
	// Queries rebuilds the service's queries on other nodes, by index.Query.Name.
	Queries map[string]index.QueryMaker
	// Profiles lists, by table, the profiles with Terms. Their records are added to the search index.
	Profiles map[record.Table]*index.Profile
	// RecallIndex is set only by the recall service.
	RecallIndex RecallIndex
	// Documents rebuilds search documents that an older release wrote in another format.
	Documents map[record.Table]func(record.Reader, record.Record, time.Time) (index.Document, error)
	// Checks returns the problems of a record, for vertebra check.
	Checks map[record.Table]func(record.Record) []string
	// Mirrors returns an empty in-memory index of a table in the control group. A table has at most one.
	Mirrors map[record.Table]func() mirror.Mirror
	// Backfills add data that older releases did not write.
	Backfills []Backfill
}

// Backfill is a migration that runs once on each shard, after all nodes have been upgraded.
type Backfill struct {
	// Name is persisted and must not change.
	Name string
	// If set, Since is the cluster version from which new writes need no backfill. It is needed only while a release
	// without the backfill can connect.
	Since int
	Table record.Table
	// Update returns the transaction that a record needs, on any subject, or nil. The transaction must be idempotent.
	// The backfills of a table share one scan, so none may need another to have finished.
	Update func(record.Record) (record.Subject, txn.Func)
}
