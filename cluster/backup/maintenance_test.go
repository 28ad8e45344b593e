package backup

import (
	"testing"
	"time"

	"vertebra/cluster/backup/archive"
)

// A new leader derives from the archive how long a deletion has been overdue.
func TestOverdueDeletionBecomesRisk(t *testing.T) {
	const day = 24 * time.Hour
	at, now := emptyArchive(t), time.Now()
	for _, age := range []time.Duration{20 * day, 10 * day} {
		taken := now.Add(-age)
		check(t, at.PutBackup(t.Context(), archive.Backup{ID: archive.NewID(taken), Cut: archive.Cut{Time: taken}}))
	}
	for _, c := range []struct {
		schedule       Schedule
		expired, risks int
	}{
		{Schedule{Keep: 11 * day}, 0, 0},
		{Schedule{Keep: 10*day - time.Hour}, 1, 0},
		{Schedule{Keep: 9 * day}, 1, 1},
		{Schedule{Keep: 9 * day, Since: now}, 1, 0},
		{Schedule{Keep: 9 * day, AppendOnly: true}, 1, 0},
		{Schedule{Keep: 7 * day, AppendOnly: true}, 1, 1},
	} {
		r := idleRun(t, memoryGroup{}, at)
		survey, err := r.survey(t.Context(), c.schedule, now.Add(-c.schedule.Keep))
		check(t, err)
		risks := Report{At: now, Plan: Plan{Schedule: &c.schedule}, Progress: new(r.health.report())}.Risks()
		if len(survey.Expired) != c.expired || len(risks) != c.risks {
			t.Errorf("%+v: expired %v, risks %q", c.schedule, survey.Expired, risks)
		}
	}
}
