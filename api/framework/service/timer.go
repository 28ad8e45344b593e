package service

import (
	"context"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Timer is the transaction function for a record that has come due. It must rewrite or delete the record, so that it
// is no longer due. The transaction is applied only if the record still has the version that came due.
type Timer func(tx *txn.Tx, key record.Key, now time.Time) error

// Task prepares work outside the shard for a record that has come due. It must be pure.
type Task func(r record.Reader, key record.Key, now time.Time) (Job, error)

// Job does the work of a Task and returns the transaction that records the result. Another node may run it again.
type Job func(context.Context) Timer

// StepHandler applies one kind of step of a change that spans a patient's NHS numbers. Package ordering creates it.
type StepHandler struct {
	Kind  string
	Apply func(tx *txn.Tx, argument []byte, now time.Time) error
}

// Queue describes a table that holds a queue of work in each slot. A queue has a head record with an empty Rest, which
// exists as long as there are entries. The entries are appended, and the head's Task deletes them.
type Queue struct {
	Table record.Table
	// Subject returns the subject of a slot's queue.
	Subject func(record.Slot) record.Subject
}

// Rule runs the timer once and returns its mutation. It has the signature that the cluster expects.
func (t Timer) Rule(r record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
	tx := txn.Begin(r, key.Subject)
	return tx.End(t(tx, key, now))
}
