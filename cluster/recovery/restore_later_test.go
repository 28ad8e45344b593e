package recovery_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/cluster/recovery"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// backUpChange writes a record, takes a backup and returns the backup's id.
func backUpChange(t *testing.T, n *cluster.Node, location string, subject record.Subject, name string) string {
	t.Helper()
	Pause(t, time.Second)
	Update(t, n, subject, record.RequestID{}, Put(subject, name, "york"))
	return TakeBackup(t, n, backup.Job{Archive: location, Full: true}).ID
}

// laterChanges restores a backup. It returns the names in the later records that were offered for reapplying, sorted,
// and the omissions.
func laterChanges(t *testing.T, location, id string, confirmed ...string) (changes string, omissions []string) {
	t.Helper()
	r := RestoreOptionsFor(t, OpenArchive(t, location, nil), archive.Choice{Backup: id})
	var err error
	if r.Later, err = recovery.FindLater(t.Context(), r.Archive, r.Moment, false, confirmed, time.Time{}); err != nil {
		t.Fatal(err)
	}
	var names []string
	r.Later.Tables = []recovery.TableComparison{{Table: record.Demographics, Reapply: func(_ record.Reader, later record.Record) (record.Mutation, error) {
		names = append(names, strings.TrimSuffix(string(later.Body), "|york"))
		return record.Mutation{}, nil
	}}}
	if err := recovery.Restore(t.Context(), r); err != nil {
		t.Fatal(err)
	}
	slices.Sort(names)
	return strings.Join(names, " "), r.Later.Omissions
}

func TestLaterChangesComeFromSuccessors(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		first, location := StartPopulated(t, 1), t.TempDir()
		early := backUpChange(t, first, location, "a", "replaced")
		restoreEarly := func() *cluster.Node {
			return RestoreStandalone(t, RestoreOptionsFor(t, OpenArchive(t, location, nil), archive.Choice{Backup: early}), FastBackups)
		}
		wanted := backUpChange(t, first, location, "a", "current")
		trial := restoreEarly()
		trialBackup := backUpChange(t, trial, location, "b", "trial")
		backUpChange(t, first, location, "c", "first")
		CloseNode(t, first)

		second := restoreEarly() // it inherits a version of "a" that is older than the wanted one
		backUpChange(t, second, location, "d", "second")
		CloseNode(t, second)
		if err := recovery.Recover(t.Context(), second.Config().Dir, nil); err != nil {
			t.Fatal(err)
		}
		backUpChange(t, StartNode(t, second.Config()), location, "e", "third")

		trialID := RestoreOptionsFor(t, OpenArchive(t, location, nil), archive.Choice{Backup: trialBackup}).Moment.Backup.Cluster
		changes, omissions := laterChanges(t, location, wanted)
		if changes != "first second third" || len(omissions) != 1 || !strings.Contains(omissions[0], trialID) {
			t.Errorf("changes %q, omissions %q", changes, omissions)
		}
		if changes, omissions = laterChanges(t, location, wanted, trialID); changes != "first second third trial" || len(omissions) != 0 {
			t.Errorf("with a confirmed successor: changes %q, omissions %q", changes, omissions)
		}
	})
}

// A record that has only moved to another shard must not count as deleted.
func TestLaterDeletionsAreFoundAcrossASplit(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, location := StartPopulated(t, 1, func(c *cluster.Config) { c.Shards = 2 }), t.TempDir()
		var want []record.Subject
		for i := range 40 {
			subject := record.Subject(fmt.Sprint("person ", i))
			Update(t, n, subject, record.RequestID{}, Put(subject, "name", "york"))
			if i%2 == 0 {
				want = append(want, subject)
			}
		}
		id := TakeBackup(t, n, backup.Job{Archive: location}).ID
		Split(t, n, 1)
		for _, subject := range want {
			Update(t, n, subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
				return record.Mutation{Writes: []record.Write{{Key: PatientKey(subject)}}}, nil
			})
		}
		backUpChange(t, n, location, "a", "newest")
		slices.Sort(want)

		for deletions, want := range map[bool][]record.Subject{true: want, false: nil} {
			r := RestoreOptionsFor(t, OpenArchive(t, location, nil), archive.Choice{Backup: id})
			later, err := recovery.FindLater(t.Context(), r.Archive, r.Moment, false, nil, time.Time{})
			NoError(t, err)
			var got []record.Subject
			reapply := func(_ record.Reader, later record.Record) (record.Mutation, error) {
				if later.Version == 0 {
					got = append(got, later.Key.Subject)
				}
				return record.Mutation{}, nil
			}
			later.Tables = []recovery.TableComparison{
				{Table: record.Demographics, Reapply: reapply, Deletions: deletions},
			}
			r.Later = later
			NoError(t, recovery.Restore(t.Context(), r))
			slices.Sort(got)
			if !slices.Equal(got, want) {
				t.Errorf("with Deletions %t, the deleted records are %q, want %q", deletions, got, want)
			}
		}
	})
}

// recordChange writes a record, and records it in the archive of a backup as a protection.
func recordChange(t *testing.T, n *cluster.Node, location, backupID string, subject record.Subject, name string) {
	t.Helper()
	Pause(t, time.Second)
	Update(t, n, subject, record.RequestID{}, Put(subject, name, "york"))
	view, err := n.View(t.Context(), subject, base.Freshness{})
	NoError(t, err)
	defer view.Close()
	rec, _, err := view.Get(PatientKey(subject))
	NoError(t, err)
	p := record.Protection{
		Subject: string(subject), Table: record.Demographics, Version: rec.Version, Index: rec.Index,
		Time: time.UnixMicro(rec.Time), Body: rec.Body,
	}
	a := OpenArchive(t, location, nil)
	id := RestoreOptionsFor(t, a, archive.Choice{Backup: backupID}).Moment.Backup.Cluster
	_, err = a.Cluster(id).PutProtections(t.Context(), "", []record.Protection{p})
	NoError(t, err)
}

// Without a schedule, only a recorded protection shows that the original has run on.
func TestARecordedProtectionExposesACopy(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		live, location := StartPopulated(t, 1), t.TempDir()
		wanted := backUpChange(t, live, location, "a", "restored")
		options := RestoreOptionsFor(t, OpenArchive(t, location, nil), archive.Choice{Backup: wanted})
		backUpChange(t, RestoreStandalone(t, options, FastBackups), location, "b", "trial")
		recordChange(t, live, location, wanted, "c", "recorded")
		if changes, omissions := laterChanges(t, location, wanted); changes != "recorded" || len(omissions) != 1 {
			t.Errorf("changes %q, omissions %q", changes, omissions)
		}
	})
}

func TestRecordedProtectionsCoverADamagedBackup(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, location := StartPopulated(t, 1, func(c *cluster.Config) { c.Shards = 1 }), t.TempDir()
		wanted := backUpChange(t, n, location, "a", "restored")
		old := archiveFiles(t, location)
		recordChange(t, n, location, wanted, "b", "recorded")
		backUpChange(t, n, location, "c", "lost")
		for _, file := range archiveFiles(t, location) {
			if !slices.Contains(old, file) && strings.HasPrefix(filepath.Base(file), "part-") {
				NoError(t, os.Remove(file))
			}
		}
		if changes, omissions := laterChanges(t, location, wanted); changes != "recorded" || len(omissions) == 0 {
			t.Errorf("changes %q, omissions %q", changes, omissions)
		}
	})
}

// archiveFiles lists the objects in an archive directory.
func archiveFiles(t *testing.T, location string) (files []string) {
	err := filepath.WalkDir(location, func(path string, entry os.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files = append(files, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// Each object written after some point is corrupted in turn. The point in time that NewestIntact returns must restore,
// and a restore of an earlier one must see every later change or report an omission.
func TestRestoreAroundADamagedObject(t *testing.T) {
	testenv.RequireLong(t)
	Simulate(t, func(t *testing.T) {
		n, location := StartPopulated(t, 1, func(c *cluster.Config) { c.Shards = 1 }), t.TempDir()
		wanted := backUpChange(t, n, location, "a", "restored")
		backUpChange(t, n, location, "b", "intact")
		old := archiveFiles(t, location)
		backUpChange(t, n, location, "c", "newer")
		schedule := &backup.Schedule{Archive: location, Every: time.Hour, Keep: time.Hour}
		if err := n.Backups().SetSchedule(t.Context(), schedule); err != nil {
			t.Fatal(err)
		}
		Pause(t, 3*time.Second)
		Update(t, n, "d", record.RequestID{}, Put("d", "newest", "york"))
		Pause(t, 3*time.Second)
		CloseNode(t, n)

		newest, outcomes := RestoreOptionsFor(t, OpenArchive(t, location, nil), archive.Choice{}).Moment, map[string]bool{}
		for _, file := range archiveFiles(t, location) {
			if slices.Contains(old, file) {
				continue
			}
			flip := func() {
				content, err := os.ReadFile(file)
				if err != nil {
					t.Fatal(err)
				}
				content[len(content)/2] ^= 1
				if err := os.WriteFile(file, content, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			flip()
			a := OpenArchive(t, location, nil)
			intact, found, err := a.Cluster(newest.Backup.Cluster).NewestIntact(t.Context(), time.Time{}, nil)
			if !found {
				t.Fatalf("%s: no intact point in time: %v", file, err)
			}
			want := archive.Choice{At: intact.Cut.Time}
			if intact.Cut.Time.Equal(intact.Backup.Time) {
				want = archive.Choice{Backup: intact.Backup.ID}
			}
			if err := recovery.Restore(t.Context(), RestoreOptionsFor(t, a, want)); err != nil {
				t.Errorf("%s: %v", file, err)
			}
			changes, omissions := laterChanges(t, location, wanted)
			if !strings.HasPrefix(changes, "intact") || len(omissions) == 0 && (changes != "intact newer newest" || !intact.Cut.Time.Equal(newest.Cut.Time)) {
				t.Errorf("%s: intact up to %v of %v, changes %q, omissions %q", file, intact.Cut.Time, newest.Cut.Time, changes, omissions)
			}
			outcomes[changes] = true
			flip()
		}
		if len(outcomes) != 3 {
			t.Errorf("outcomes %v: want damage to a base, to the log, and to neither", outcomes)
		}
	})
}

func TestRestoredClusterReportsFormerNodes(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		old, location := StartCluster(t, 1, FastBackups)[0], t.TempDir()
		Until(t, "the node knows its cluster", func() bool { return HasRegistered(old) })
		TakeBackup(t, old, backup.Job{Archive: location})
		restored := RestoreStandalone(t, RestoreOptionsFor(t, OpenArchive(t, location, nil), archive.Choice{}), func(c *cluster.Config) {
			c.Network = NewNetwork(t)
			c.Network.Join = []string{old.Control().Connections.Gossip.Address()}
		})
		warns := func(n *cluster.Node) bool {
			status, _ := n.Status(t.Context())
			return slices.ContainsFunc(status.Problems, func(p placement.Problem) bool {
				return p.Severity == placement.Risk && strings.Contains(p.Text, "from which this one was restored")
			})
		}
		Pause(t, 2*time.Minute) // longer than gossip remembers a foreign node that it hears only once
		if !warns(restored) || warns(old) {
			t.Errorf("the restored cluster warns: %v; the original: %v", warns(restored), warns(old))
		}
		CheckNoneFailed(t, []*cluster.Node{old, restored})
	})
}
