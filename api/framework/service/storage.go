package service

import (
	"time"

	"vertebra/api/framework/txn"
	"vertebra/index"
	"vertebra/storage/record"
)

// Storage is what a node has to know of a service's records before it opens its shards. All of it is pure.
type Storage struct {
	// Queries make the service's searches again on other nodes, by index.Query.Name.
	Queries map[string]index.QueryMaker
	// Profiles are those with Terms, by their table: the search index is fed their records.
	Profiles map[record.Table]*index.Profile
	// Recalled is of the one service that finds what people were given.
	Recalled Recalled
	// Documents make search records again that an earlier build made in another way.
	Documents map[record.Table]func(record.Reader, record.Record, time.Time) (index.Document, error)
	// Checks return what is wrong with a record, for vertebra check.
	Checks map[record.Table]func(record.Record) []string
	// Backfills give records what earlier builds did not write.
	Backfills []Backfill
	// Protections say what a restore to an earlier moment does not undo.
	Protections map[record.Table]Protection
}

// Backfill is done once for each shard, when all nodes have a build that needs it no more.
type Backfill struct {
	// Name is on disk.
	Name string
	// Since is the cluster version whose builds do it by themselves.
	Since int
	Table record.Table
	// Update returns the change that a record calls for, on any subject; a nil rule for none. The rule may run again, and changes
	// nothing then.
	Update func(record.Record) (record.Subject, txn.Func)
}
