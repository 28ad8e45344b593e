package cluster_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	. "vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

func TestCloseWaitsForDeferredTasks(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartNode(t, NodeConfig(t.TempDir()))
		err := errors.New("the task has not run")
		began := time.Now()
		n.Defer(func(ctx context.Context) {
			Pause(t, 500*time.Millisecond)
			_, err = n.Update(ctx, "ann", record.RequestID{}, Put("ann", "ann", "leeds"))
		})
		if took := time.Since(began); took != 0 {
			t.Errorf("Defer waited for %v", took)
		}
		CloseNode(t, n)
		NoError(t, err)

		n.Defer(func(ctx context.Context) { err = ctx.Err() })
		if err == nil {
			t.Error("a task for a closed node has not run, or its context has not ended")
		}
	})
}

func TestDeferredTasksAreBounded(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartNode(t, NodeConfig(t.TempDir()))
		var ended atomic.Int32
		hang := func(ctx context.Context) {
			<-ctx.Done()
			ended.Add(1)
		}
		began, tasks := time.Now(), int32(0)
		for time.Since(began) == 0 && tasks < 10_000 {
			n.Defer(hang)
			tasks++
		}
		Pause(t, time.Millisecond)
		if tasks != 1025 || ended.Load() != tasks {
			t.Errorf("task %d made its caller wait, and %d have ended", tasks, ended.Load())
		}
		began = time.Now()
		n.Defer(hang)
		if took := time.Since(began); took != 0 {
			t.Errorf("after all tasks had ended, Defer waited for %v", took)
		}
	})
}
