package faults

import (
	"context"
	"os"
	"sync"
	"testing"
	"time"

	"vertebra/lab/testenv"
)

// TestUpgradeIsLinearizable injects faults into every mixture of this build and the previous release, through an
// upgrade, a rollback, another upgrade and its finalisation.
func TestUpgradeIsLinearizable(t *testing.T) {
	previous, current := os.Getenv("VERTEBRA_PREVIOUS"), os.Getenv("VERTEBRA_PROGRAM")
	if previous == "" || current == "" {
		t.Skip("VERTEBRA_PREVIOUS or VERTEBRA_PROGRAM is not set; .ci/run formats sets them")
	}
	t.Setenv("VERTEBRA_HOLD_VERSION", "true")
	c := Default(previous)
	c.Clients, c.Think, c.Shards = 2, 20*time.Millisecond, 2
	err := WithLab(t.Context(), c, "upgrade", func(l *Lab) error {
		load := NewWorkload(l, c)
		err := load.CreateSubjects(t.Context())
		if err != nil {
			return err
		}
		load.Began = time.Now()
		ctx, stop := context.WithCancel(t.Context())
		var clients sync.WaitGroup
		clients.Go(func() { load.Work(ctx) })
		err = upgradeUnderFaults(t, l, previous, current)
		stop()
		clients.Wait()
		if err != nil {
			return err
		}
		var r Result
		load.Audit(t.Context())
		load.CheckHistories(&r)
		t.Logf("%d faults, %d operations and %d histories", l.injected.Load(), load.answered(), r.Histories)
		l.KeepData = len(load.Findings) > 0
		if l.KeepData || r.Undecided > 0 || l.injected.Load() == 0 {
			t.Errorf("%d histories are undecided; findings in %s: %v", r.Undecided, l.Dir, load.Findings)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// upgradeUnderFaults kills and replaces one node at a time, and injects faults after each step.
func upgradeUnderFaults(t *testing.T, l *Lab, previous, current string) error {
	const period = 12 * time.Second
	ctx, seed := t.Context(), uint64(0)
	inject := func(beside func()) error {
		seed++
		plan := Plan([]string{"cut", "cut", "pause", "kill", "transfer"}, period, seed)
		_, err := l.RunWithFaults(ctx, plan, time.Now(), func() {
			_ = Sleep(ctx, period/2)
			beside()
			_ = Sleep(ctx, period/2)
		})
		if err != nil {
			return err
		}
		return l.Recover(ctx)
	}
	for _, binary := range []string{current, previous, current} {
		for _, n := range l.Nodes {
			n.Kill()
			n.Binary = binary
			if err := l.StartAll(ctx); err != nil {
				return err
			}
			if err := inject(func() {}); err != nil {
				return err
			}
		}
	}
	err := inject(func() {
		testenv.Eventually(t, "the upgrade is final", func() bool { return l.Command(ctx, "finalise", struct{}{}) == nil })
	})
	if err != nil {
		return err
	}
	return inject(func() {})
}
