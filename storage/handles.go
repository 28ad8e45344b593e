package storage

import (
	"context"
	"io"

	"github.com/cockroachdb/pebble/v2"
)

// Go compiles Pebble's generic code again in every package that can reach its database or its cache, through a field or
// a method's signature of a type that it names. That takes about three seconds each time. So the exported types hold
// Pebble's objects through the interfaces below, which omit the methods that would lead there.

// keyReader is a [pebble.Reader]. See [openIterator].
type keyReader interface {
	Get(key []byte) ([]byte, io.Closer, error)
	Close() error
}

// database is a [*pebble.DB]. See [pebbleOf].
type database interface {
	keyReader
	Set(key, value []byte, o *pebble.WriteOptions) error
	Delete(key []byte, o *pebble.WriteOptions) error
	DeleteRange(start, end []byte, o *pebble.WriteOptions) error
	RangeKeyDelete(start, end []byte, o *pebble.WriteOptions) error
	Excise(ctx context.Context, keys pebble.KeyRange) error
	Ingest(ctx context.Context, paths []string) error

	Flush() error
	AsyncFlush() (<-chan struct{}, error)
	Compact(ctx context.Context, start, end []byte, parallel bool) error
	Checkpoint(dir string, o ...pebble.CheckpointOption) error

	FormatMajorVersion() pebble.FormatMajorVersion
	EstimateDiskUsage(start, end []byte) (uint64, error)
	SSTables(o ...pebble.SSTablesOption) ([][]pebble.SSTableInfo, error)
	Metrics() *pebble.Metrics
}

// iterator is a [*pebble.Iterator]. See [cloneIterator].
type iterator interface {
	First() bool
	Last() bool
	Next() bool
	NextPrefix() bool
	NextWithLimit(limit []byte) pebble.IterValidityState
	SeekGE(key []byte) bool
	SeekGEWithLimit(key, limit []byte) pebble.IterValidityState
	SeekPrefixGE(key []byte) bool
	SetBounds(low, high []byte)

	Valid() bool
	Key() []byte
	ValueAndErr() ([]byte, error)

	Stats() pebble.IteratorStats
	Error() error
	Close() error
}

// tableOptions is a [*pebble.Options], for reading and writing tables directly. See [optionsOf].
type tableOptions interface{ EnsureDefaults() }

// pebbleOf returns a database with all its methods, to start a batch or a snapshot.
func pebbleOf(db database) *pebble.DB { return db.(*pebble.DB) }

// optionsOf returns table options with all their methods.
func optionsOf(o tableOptions) *pebble.Options { return o.(*pebble.Options) }

// openIterator returns a new iterator of r. It is nil if there is an error.
func openIterator(r keyReader, o *pebble.IterOptions) (iterator, error) {
	it, err := r.(pebble.Reader).NewIter(o)
	if err != nil {
		return nil, err
	}
	return it, nil
}

// cloneIterator returns an iterator of a span that sees the same state as it. It is nil if there is an error.
func cloneIterator(it iterator, s span) (iterator, error) {
	clone, err := it.(*pebble.Iterator).Clone(pebble.CloneOptions{IterOptions: s.options()})
	if err != nil {
		return nil, err
	}
	return clone, nil
}

// withDefaults completes options as Pebble does when it opens a database.
func withDefaults(o *pebble.Options) tableOptions {
	o.EnsureDefaults()
	return o
}
