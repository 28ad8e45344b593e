package clustertest

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	"vertebra/cluster/recovery"
	"vertebra/storage/sealed"
)

// FastBackups makes a node cut often and copy at full speed.
func FastBackups(c *cluster.Config) {
	c.BackupInterval, c.CopyBytesPerSecond = 100*time.Millisecond, -1
}

// OpenArchive opens a backup archive.
func OpenArchive(t testing.TB, location string, keys *sealed.Keyring) *archive.Archive {
	t.Helper()
	a, err := archive.Open(location, keys)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// RequestBackup requests a backup and returns its ID.
func RequestBackup(t testing.TB, n *cluster.Node, job backup.Job) string {
	t.Helper()
	Until(t, "the nodes have registered their versions", func() bool { return hasRegistered(n) })
	RetryUntilLeader(t, func() error {
		_, err := n.Backups().Create(t.Context(), job)
		if errors.As(err, new(*base.RefusedError)) { // an earlier attempt or the schedule has started one
			return nil
		}
		return err
	})
	RetryUntilLeader(t, func() error { return n.Table().AwaitControl(t.Context()) })
	r := BackupReport(t, n)
	if r.Job != nil {
		return r.Job.ID
	} else if r.Failed != nil {
		return r.Failed.ID
	}
	return r.Last.ID
}

// BackupReport returns the state of the cluster's backups.
func BackupReport(t testing.TB, n *cluster.Node) (r backup.Report) {
	t.Helper()
	RetryUntilLeader(t, func() (err error) {
		r, err = n.Backups().Report(t.Context())
		return err
	})
	return r
}

// AwaitBackup waits until a backup has succeeded or failed.
func AwaitBackup(t testing.TB, n *cluster.Node, id string) (outcome backup.Outcome) {
	t.Helper()
	var r backup.Report
	defer func() {
		if outcome.ID == "" {
			t.Logf("%+v, %+v", r.Plan, r.Progress)
		}
	}()
	Until(t, "the backup has finished", func() bool {
		r = BackupReport(t, n)
		for _, o := range []*backup.Outcome{r.Last, r.Failed} {
			if o != nil && o.ID >= id[:len(id)-5] && (r.Job == nil || r.Job.ID != id) {
				outcome = *o
			}
		}
		return outcome.ID != ""
	})
	return outcome
}

// TakeBackup requests a backup and waits until it has succeeded.
func TakeBackup(t testing.TB, n *cluster.Node, job backup.Job) backup.Outcome {
	t.Helper()
	outcome := AwaitBackup(t, n, RequestBackup(t, n, job))
	if outcome.Error != "" {
		t.Fatal(outcome.Error)
	}
	return outcome
}

// RestoreOptionsFor returns the options that restore a moment of an archive to a new directory, as node r1.
func RestoreOptionsFor(t testing.TB, a *archive.Archive, want archive.Choice) recovery.RestoreOptions {
	t.Helper()
	m, err := a.Find(t.Context(), want)
	if err != nil {
		t.Fatal(err)
	}
	return recovery.RestoreOptions{Archive: a, Moment: m, Dir: filepath.Join(t.TempDir(), "r1"), NodeID: "r1", DataCentre: "dc-r1"}
}

// RestoreStandalone restores, and starts the node without a network.
func RestoreStandalone(t testing.TB, r recovery.RestoreOptions, changes ...func(*cluster.Config)) *cluster.Node {
	t.Helper()
	if err := recovery.Restore(t.Context(), r); err != nil {
		t.Fatal(err)
	}
	config := NodeConfig(r.Dir)
	config.NodeID, config.Keys, config.FS = r.NodeID, r.Keys, r.FS
	for _, change := range changes {
		change(&config)
	}
	n := StartNode(t, config)
	t.Cleanup(func() { _ = n.Close() })
	return n
}
