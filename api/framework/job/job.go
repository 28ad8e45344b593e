package job

import (
	"context"
	"errors"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// ErrSuperseded means that another run has saved the checkpoint since this run loaded it.
var ErrSuperseded = errors.New("job: another run has saved the checkpoint")

// Store is the part of service.Store that checkpoints use.
type Store interface {
	View(context.Context, record.Subject, func(record.Reader) error) error
	Update(context.Context, record.Subject, txn.Func) error
}

// Checkpoint is the stored progress of a job.
type Checkpoint[T any] struct {
	State T
	Key   record.Key
	// Version is the version last loaded or saved. It is 0 if the checkpoint has never been saved.
	Version uint64

	table txn.Table[T]
}

// Load reads a checkpoint linearizably. A checkpoint that has never been saved has the zero State.
func Load[T any](ctx context.Context, store Store, table txn.Table[T], key record.Key) (c *Checkpoint[T], err error) {
	err = store.View(ctx, key.Subject, func(r record.Reader) (err error) {
		c, err = Read(r, table, key)
		return err
	})
	return c, err
}

// Read is like Load, but uses an open view.
func Read[T any](r record.Reader, table txn.Table[T], key record.Key) (*Checkpoint[T], error) {
	state, version, err := table.Get(r, key)
	return &Checkpoint[T]{State: state, Key: key, Version: version, table: table}, err
}

// Save stores State and advances Version, or returns ErrSuperseded. If results is not nil, it runs in the same
// transaction. A record.Due posting schedules the table's timer or task. After an error, load the checkpoint again.
func (c *Checkpoint[T]) Save(ctx context.Context, store Store, results txn.Func, postings ...record.Posting) error {
	err := store.Update(ctx, c.Key.Subject, func(tx *txn.Tx) error {
		if err := c.Put(tx, postings...); err != nil || results == nil {
			return err
		}
		return results(tx)
	})
	if err == nil {
		c.Version++
	}
	return err
}

// Put is like Save, but uses the caller's transaction. It leaves Version unchanged, because that may run again.
func (c *Checkpoint[T]) Put(tx *txn.Tx, postings ...record.Posting) error {
	if tx.Version(c.Key) != c.Version {
		return ErrSuperseded
	}
	c.table.Put(tx, c.Key, c.State, postings...)
	return nil
}

// Run calls step until it reports that it is done, it fails, ctx ends or the time slice is over. The slice never
// interrupts a step or prevents the first one, so a job makes progress even on a slow node.
func Run(ctx context.Context, slice time.Duration, step func() (done bool, err error)) (done bool, err error) {
	for start := time.Now(); ctx.Err() == nil; {
		if done, err = step(); done || err != nil || time.Since(start) >= slice {
			return done && err == nil, err
		}
	}
	return false, ctx.Err()
}
