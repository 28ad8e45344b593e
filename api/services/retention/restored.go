package retention

import (
	"context"
	"io"
	"net/url"
	"slices"
	"time"

	"vertebra/api/fhir/issues"
	"vertebra/api/framework/job"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// restored holds lists of erasures to apply again. Package cluster/backup sets the timer of a list that a restore wrote.
var restored = txn.Table[[]record.Erasure]{ID: record.Erasures}

const (
	// readyTimeout limits the read of the control group, on a node whose own replica is not serving yet.
	readyTimeout = 2 * time.Second
	// reapplyBatch is the number of erasures in one list of an operator's request.
	reapplyBatch = 1000
)

func hasRestored(r record.Reader) (bool, error) {
	for _, err := range r.Scan(record.RestoredErasures, record.Erasures) {
		return true, err
	}
	return false, nil
}

// ready is the Ready hook. It rejects every request while a restored cluster may hold an erased person. A restore writes
// its lists before any node starts, so a node need not look again once it has found none.
func (s *server) ready() error {
	if s.applied.Load() {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), readyTimeout)
	defer cancel()
	return s.Local(ctx, record.RestoredErasures, func(r record.Reader) error {
		waiting, err := hasRestored(r)
		switch {
		case err != nil:
			return err
		case waiting:
			return issues.ServiceUnavailable()
		}
		s.applied.Store(true)
		return nil
	})
}

// restoredTask applies the erasures of a list, and removes them from it.
func (s *server) restoredTask(r record.Reader, key record.Key, _ time.Time) (service.Job, error) {
	left, version, err := restored.Get(r, key)
	return func(ctx context.Context) service.Timer {
		count := len(left)
		_, err := job.Run(ctx, turnTime, func() (done bool, err error) {
			if len(left) == 0 {
				return true, nil
			}
			if err = s.applyAgain(ctx, left[0]); err == nil {
				left = left[1:]
			}
			return len(left) == 0, err
		})
		switch {
		case err != nil && len(left) == count:
			return retry(err)
		case len(left) > 0:
			return saveTurn(restored, version, left, nextTurn)
		}
		return func(tx *txn.Tx, key record.Key, _ time.Time) error {
			tx.Delete(key)
			return nil
		}
	}, err
}

func (s *server) applyAgain(ctx context.Context, e record.Erasure) error {
	if err := s.eraseAgain(ctx, e); err != nil {
		return err
	}
	now := s.env.Now()
	return s.env.Store.Update(ctx, record.ErasureRegister, func(tx *txn.Tx) error { return Register(tx, e, now) })
}

// reapply applies the whole register again.
func (s *server) reapply(ctx context.Context, _ url.Values, _ io.Reader) (any, error) {
	var all []record.Erasure
	err := s.env.Store.View(ctx, record.ErasureRegister, func(r record.Reader) error {
		register, err := record.ReadErasures(r)
		for _, e := range register {
			all = append(all, e.Erasure)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	for some := range slices.Chunk(all, reapplyBatch) {
		id, err := service.NewUUID(s.env.Random)
		if err != nil {
			return nil, err
		}
		key, now := restored.Key(record.RestoredErasures, id), s.env.Now()
		err = s.env.Store.Update(ctx, key.Subject, func(tx *txn.Tx) error {
			restored.Put(tx, key, some, record.Due(now))
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return map[string]int{"erasures": len(all)}, nil
}
