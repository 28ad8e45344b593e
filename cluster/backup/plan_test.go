package backup

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cluster/backup/archive"
)

func TestUnchangedPlanIsNotRewritten(t *testing.T) {
	group := memoryGroup{}
	for _, id := range []string{"a", "a", "b"} {
		check(t, updateRecord(t.Context(), group.update, PlanKey(), func(p *Plan) error {
			p.Job = &Job{ID: id}
			return nil
		}))
	}
	if got := group[PlanKey()].Version; got != 2 {
		t.Errorf("version %d, want 2", got)
	}
}

func TestArchiveMustBeOutsideDataDirectory(t *testing.T) {
	root := t.TempDir()
	data := filepath.Join(root, "data")
	check(t, os.MkdirAll(filepath.Join(data, "store"), 0o700))
	check(t, os.Symlink(filepath.Join(data, "store"), filepath.Join(root, "link")))
	for path, want := range map[string]bool{"data": true, "data/a/b": true, "link/a": true, "data2": false, ".": false} {
		if got := isInside(filepath.Join(root, path), data); got != want {
			t.Errorf("isInside(%s) = %v", path, got)
		}
	}
}

func TestScheduledBackupIsDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, now := idleRun(t, memoryGroup{}, place{location: "here"}), time.Now()
		for _, c := range []struct {
			name   string
			age    time.Duration
			gap    bool
			failed *Outcome
			want   bool
		}{
			{"recent", time.Hour - 1, false, nil, false},
			{"old", time.Hour, false, nil, true},
			{"gap in the log", 0, true, nil, true},
			{"just failed", time.Hour, true, &Outcome{Archive: "here", Time: now}, false},
			{"failed a minute ago", time.Hour, false, &Outcome{Archive: "here", Time: now.Add(-time.Minute)}, true},
			{"failed elsewhere", time.Hour, false, &Outcome{Archive: "there", Time: now}, true},
		} {
			r.backup = &archive.Backup{Cut: archive.Cut{Time: now.Add(-c.age)}}
			r.chains = map[uint16]*chain{1: {ended: c.gap}}
			if got := r.isDue(Plan{Schedule: &Schedule{Every: time.Hour}, Failed: c.failed}); got != c.want {
				t.Errorf("%s: due %v", c.name, got)
			}
		}
	})
}
