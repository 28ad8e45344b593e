package service

import (
	"context"
	"time"

	"vertebra/storage/record"
)

// Timer changes a record that has come due, so that it is due no more. It is pure.
type Timer func(r record.Reader, key record.Key, now time.Time) (record.Mutation, error)

// Worker is a service that does something beyond the shard of a record when that comes due.
type Worker interface {
	Tasks() map[record.Table]Task
}

// Task reads what is to be done about a record that has come due. It is as pure as a timer.
type Task func(r record.Reader, key record.Key, now time.Time) (Job, error)

// Job does it, and returns the change that comes of it. Another node may do it again.
type Job func(context.Context) Timer
