package recovery_test

import (
	"testing"

	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	. "vertebra/cluster/clustertest"
)

// A backup has no directory of postings. Half of the patients are added after the first backup.
func TestRestoreRebuildsTheDirectory(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const people = 40
		job := backup.Job{Archive: t.TempDir()}
		config := NodeConfig(t.TempDir())
		config.Shards = 4
		FastBackups(&config)
		n := StartNode(t, config)
		defer CloseNode(t, n)
		Populate(t, n, people/2)
		TakeBackup(t, n, job)
		Populate(t, n, people)
		TakeBackup(t, n, job)
		restored := RestoreStandalone(t, RestoreOptionsFor(t, OpenArchive(t, job.Archive, nil), archive.Choice{}))
		CheckDirectory(t, restored, people)
		CheckIntegrity(t, restored)
	})
}
