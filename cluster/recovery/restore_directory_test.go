package recovery_test

import (
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	. "vertebra/cluster/clustertest"
)

// A backup has no directory of postings. Half of the patients are in its base, and half in its log.
func TestRestoreRebuildsTheDirectory(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const people = 40
		job := backup.Job{Archive: t.TempDir()}
		n := StartPopulated(t, people/2, func(c *cluster.Config) { c.Shards = 4 })
		TakeBackup(t, n, job)
		Populate(t, n, people)
		TakeBackup(t, n, job)
		restored := RestoreStandalone(t, RestoreOptionsFor(t, OpenArchive(t, job.Archive, nil), archive.Choice{}))
		CheckDirectory(t, restored, people)
		CheckIntegrity(t, restored)
	})
}
