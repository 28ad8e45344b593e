package retention

import (
	"context"
	"maps"
	"sync/atomic"
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Config configures the service.
type Config struct {
	// Records lists the record types of the server and of all other services.
	Records service.Catalogue
	// EraseAgain returns the function that repeats an erasure. That function is idempotent.
	EraseAgain func(*service.Env) func(context.Context, record.Erasure) error
	// Nodes returns the IDs of the cluster's nodes.
	Nodes func() []string
	// Local opens a view that needs no other node. If it is nil, there is no node to back up or restore.
	Local people.ViewFunc
}

type server struct {
	Config
	env        *service.Env
	eraseAgain func(context.Context, record.Erasure) error
	protected  service.ProtectedTables
	// applied is set once this node has seen that no erasure awaits reapplying.
	applied atomic.Bool
}

// New returns the service's module. It has only admin calls.
func (c Config) New(env *service.Env) service.Module {
	s := &server{Config: c, env: env, eraseAgain: c.EraseAgain(env), protected: service.Protected(recordTypes()...)}
	for _, kind := range c.Records {
		maps.Copy(s.protected, service.Protected(kind.RecordType))
	}
	m := service.Module{
		Name: "retention", Records: recordTypes(),
		Hooks: service.Hooks{
			Tasks: map[record.Table]service.Task{
				record.Erasures: s.restoredTask, record.Retention: s.task, record.Protections: s.protectionTask,
			},
			Admin: []service.AdminCall{
				{Pattern: "GET /admin/v1/retention", Handle: s.showSchedule},
				{Pattern: "POST /admin/v1/retention", Handle: s.setPeriod},
				{Pattern: "GET /admin/v1/erasures", Handle: s.listErasures},
				{Pattern: "POST /admin/v1/erasures/reapply", Handle: s.reapply},
				{Pattern: "POST /admin/v1/erasures/checked", Handle: s.markChecked},
				{Pattern: "POST /admin/v1/erasures/forget-destination", Handle: s.forgetDestination},
			},
		},
	}
	if c.Local != nil {
		m.Hooks.Ready = s.ready
		m.Hooks.OnMutation = s.noteProtections
	}
	return m
}

// recordTypes declares the service's tables.
func recordTypes() []service.RecordType {
	return []service.RecordType{
		service.InternalTables("the register of erasures", record.Erasures).Kept(service.Retention{
			Period: "for ever", Why: "a restore must apply them again",
			Erasure: service.ErasureLeaves,
			Remains: "the NHS numbers, those of patients who were once confused with the person, and the time, for ever",
		}),
		protectionsType(),
		{
			Table: record.Retention, Description: "retention periods, and the progress of their jobs",
			Retention: service.KeptAsConfiguration(), Reapply: keepLongerPeriods, Reapplied: "longer periods",
		},
	}
}

const (
	// jobsSubject is the subject of the schedule and of the jobs' progress.
	jobsSubject record.Subject = record.ControlPrefix + "retention"
	// turnTime is how long a job works before it saves its progress. It is far below the life of a snapshot.
	turnTime = 5 * time.Second
	// nextTurn is the delay before a job's next turn. It must be positive.
	nextTurn = time.Microsecond
)

// task runs a turn of the job whose record has come due.
func (s *server) task(r record.Reader, key record.Key, now time.Time) (service.Job, error) {
	if key == record.ErasureSweepKey() {
		return s.sweepTask(r, now)
	}
	return s.expiryTask(r)
}

// retry returns the timer of a turn that has failed without progress. The cluster reports the error and runs it again.
func retry(err error) service.Timer {
	return func(*txn.Tx, record.Key, time.Time) error { return err }
}

// saveTurn returns the timer that stores a job's progress, unless its record has changed since the turn began.
func saveTurn[T any](table txn.Table[T], version uint64, progress T, rest time.Duration) service.Timer {
	return func(tx *txn.Tx, key record.Key, now time.Time) error {
		latest, latestVersion, err := table.Get(tx, key)
		switch {
		case latestVersion != version:
			table.Put(tx, key, latest, record.Due(now.Add(nextTurn)))
		case rest == 0:
			table.Put(tx, key, progress)
		default:
			table.Put(tx, key, progress, record.Due(now.Add(rest)))
		}
		return err
	}
}
