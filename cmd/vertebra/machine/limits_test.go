package machine

import (
	"log/slog"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestBudgetStaysWithinTheLimit(t *testing.T) {
	for _, test := range []struct{ setting, limit, want int64 }{ // MiB
		{8000, 1000, 900}, {1000, 1000, 1000}, {500, 1000, 500}, {8000, 0, 8000}, {8000, 100, 256},
	} {
		if got := chooseTotal(test.setting*mib, test.limit*mib); got != test.want*mib {
			t.Errorf("%+v: %d MiB", test, got/mib)
		}
	}
}

func TestProcessorsFollowTheQuota(t *testing.T) {
	for _, test := range []struct{ chosen, cpus, quota, cores, spare int }{
		{8, 8, 0, 8, spareProcessors},
		{2, 8, 1, 1, 0}, // Go never chooses fewer than two
		{2, 2, 1, 1, 0},
		{2, 2, 2, 2, 0},
		{2, 2, 4, 2, 0},
	} {
		if cores, spare := divideProcessors(test.chosen, test.cpus, test.quota); cores != test.cores || spare != test.spare {
			t.Errorf("%+v: %d cores and %d spare processors", test, cores, spare)
		}
	}
}

func TestNodeFollowsLoweredLimits(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	t.Setenv("GOMAXPROCS", "")
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(runtime.NumCPU() + spareProcessors))
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		var now atomic.Pointer[limits]
		now.Store(&limits{memory: 64 << 30})
		w := NewWatcher(divide(64<<30, false), 4, slog.New(slog.NewTextHandler(&log, nil)))
		w.read = func() limits { return *now.Load() }
		go w.Run(t.Context())
		go w.budget.limitResident(t.Context(), w.read)
		for _, step := range []struct {
			limits           limits
			warnings, logged int
		}{
			{limits{memory: 64 << 30}, 0, 0},
			{limits{memory: 8 << 30}, 1, 1},
			{limits{memory: 8 << 30, cores: 1}, 2, 2},
			{limits{memory: 64 << 30, cores: 4}, 0, 2},
		} {
			now.Store(&step.limits)
			time.Sleep(limitsInterval + time.Millisecond)
			synctest.Wait()
			if len(w.Warnings()) != step.warnings || strings.Count(log.String(), "\n") != step.logged {
				t.Errorf("%+v: warnings %q, log %q", step, w.Warnings(), log.String())
			}
			if limit := debug.SetMemoryLimit(-1); limit >= step.limits.memory || limit < step.limits.memory/2 {
				t.Errorf("%+v: Go may use %d MiB", step, limit/mib)
			}
			if hasSpare := runtime.GOMAXPROCS(0) > runtime.NumCPU(); hasSpare != (step.limits.cores == 0) {
				t.Errorf("%+v: %d processors", step, runtime.GOMAXPROCS(0))
			}
		}
	})
}

func TestLimitBelowTheMinimumIsReportedAtOnce(t *testing.T) {
	for limit, warns := range map[int64]bool{0: false, 200 * mib: true, MinMemory: false} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			w := NewWatcher(divide(MinMemory, true), 1, slog.New(slog.NewTextHandler(&log, nil)))
			w.read = func() limits { return limits{memory: limit} }
			go w.Run(t.Context())
			synctest.Wait()
			if strings.Contains(log.String(), "below the minimum of 256 MiB") != warns || len(w.Warnings()) > 0 != warns {
				t.Errorf("a limit of %d: the warnings are %q, and the log is %q", limit, w.Warnings(), &log)
			}
		})
	}
}
