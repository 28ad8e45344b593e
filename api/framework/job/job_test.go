package job_test

import (
	"context"
	"errors"
	"io"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api/framework/job"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// store runs each transaction function twice, as a conflict would.
type store struct{ *recordtest.FakeShard }

func (s store) View(_ context.Context, _ record.Subject, fn func(record.Reader) error) error {
	return fn(s)
}

func (s store) Update(_ context.Context, subject record.Subject, fn txn.Func) error {
	_, _ = txn.Run(s, subject, fn)
	_, err := s.Decide(subject, record.RequestID{}, txn.Rule(subject, fn))
	return err
}

func TestOnlyOneRunSaves(t *testing.T) {
	s, table := store{recordtest.New()}, txn.Table[int]{ID: 200}
	load := func() *job.Checkpoint[int] {
		c, err := job.Load(t.Context(), s, table, table.Key("job", ""))
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	first, second := load(), load()
	for i, step := range []struct {
		run  *job.Checkpoint[int]
		want error
	}{{first, nil}, {second, job.ErrSuperseded}, {second, job.ErrSuperseded}, {first, nil}} {
		step.run.State += 10
		result := table.Key("job", strconv.Itoa(i))
		err := step.run.Save(t.Context(), s, func(tx *txn.Tx) error { table.Put(tx, result, i); return nil })
		if _, stored, _ := s.Get(result); !errors.Is(err, step.want) || stored != (err == nil) {
			t.Errorf("save %d: %v, want %v; result stored: %v", i, err, step.want, stored)
		}
	}
	if c := load(); c.State != 20 || c.Version != 2 {
		t.Errorf("loaded %+v", c)
	}
}

func TestRun(t *testing.T) {
	for name, c := range map[string]struct {
		slice, timeout time.Duration
		steps          int
		done           bool
		err            error
	}{
		"finishes":        {time.Hour, time.Hour, 5, true, nil},
		"slice ends":      {3 * time.Minute, time.Hour, 3, false, nil},
		"empty slice":     {0, time.Hour, 1, false, nil},
		"context ends":    {time.Hour, 90 * time.Second, 2, false, context.DeadlineExceeded},
		"last step fails": {time.Hour, time.Hour, 5, false, io.ErrUnexpectedEOF},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			steps := 0
			done, err := job.Run(ctx, c.slice, func() (bool, error) {
				time.Sleep(time.Minute)
				if steps++; steps < 5 {
					return false, nil
				}
				return true, c.err
			})
			if steps != c.steps || done != c.done || !errors.Is(err, c.err) {
				t.Errorf("%s: %d steps, done %v, %v", name, steps, done, err)
			}
		})
	}
}
