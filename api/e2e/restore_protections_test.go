package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/api"
	"vertebra/cluster"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/recovery"
	"vertebra/storage/record"
)

// recordingTime is long enough for a protection to reach the archive.
const recordingTime = 10 * time.Second

// recordedProtections waits until an archive has all protections, and returns them.
func recordedProtections(t *testing.T, location string) []record.Protection {
	clustertest.Pause(t, recordingTime)
	a := clustertest.OpenArchive(t, location, nil)
	id := clustertest.RestoreOptionsFor(t, a, archive.Choice{}).Moment.Backup.Cluster
	all, err := a.Cluster(id).Protections(t.Context(), time.Time{}, nil, func(err error) { t.Error(err) })
	clustertest.NoError(t, err)
	if len(all) == 0 {
		t.Fatal("the archive has no protections")
	}
	return all
}

// protect makes each protection that covers all numbers of a patient, apart from the restriction.
func (w *erasureRig) protect(n *lifeNumber) {
	w.expect(w.send("user:ndop", "POST", optOut, consentOf(n.number, "active")), 201)
	w.expect(w.decline(n.number, "bowel", 0), 200)
	w.permit(n.number, "No")
}

// expectProtected checks whether the protections of protect cover an NHS number.
func (w *erasureRig) expectProtected(what string, n *lifeNumber, want bool) {
	w.t.Helper()
	for name, got := range map[string]bool{
		"opt-out":            strings.Contains(w.body(w.consent(n.number)), `"status":"active"`),
		"declined category":  strings.Contains(w.body(w.get(choicesPath+n.number)), "bowel"),
		"refusal of summary": w.summary(n.number).Code == 403,
	} {
		if got != want {
			w.t.Errorf("%s: the %s applies: %t", what, name, got)
		}
	}
}

// waysBack has the ways to the data of a backup. Each stops the rig's only node, and starts one in its place. stale is a
// copy of its directory from the time of the backup.
func waysBack() map[string]func(w *erasureRig, t *testing.T, location, backupID, stale string) {
	return map[string]func(*erasureRig, *testing.T, string, string, string){
		"a restore with a newer backup": func(w *erasureRig, t *testing.T, location, backupID, _ string) {
			w.restore(t, location, backupID)
		},
		"a restore of the last backup": func(w *erasureRig, t *testing.T, location, backupID, _ string) {
			w.restoreWithoutBackup(t, location, backupID)
		},
		"a recovery": func(w *erasureRig, t *testing.T, location, _, stale string) {
			all := recordedProtections(t, location)
			clustertest.CloseNode(t, w.Node.Node)
			remains, err := recovery.Inspect(stale, nil)
			clustertest.NoError(t, err, recovery.Recover(t.Context(), stale, nil, "audit"))
			all = slices.DeleteFunc(all, func(p record.Protection) bool { return !remains.Lacks(p, nil) })
			tables := api.Comparisons(w.Now(), remains.Version)
			_, err = recovery.ApplyProtections(t.Context(), stale, nil, nil, all, tables)
			clustertest.NoError(t, err)
			w.startFrom(t, stale)
		},
	}
}

// startFrom replaces the rig's only node, which has been closed, with one that starts from a directory.
func (w *erasureRig) startFrom(t *testing.T, dir string) {
	services := api.NewNode()
	config := services.Configure(clustertest.NetworkConfig(t, filepath.Dir(dir), filepath.Base(dir)))
	if w.startsWith != nil {
		w.startsWith(&config)
	}
	node := clustertest.StartNode(t, config)
	clustertest.AwaitReady(t, node)
	w.spine = openSpine(t, services, node)
	w.spines, w.store = []*spine{w.spine}, w.env().Store
}

// saveAndBackUp returns a backup of the rig's only node, and a copy of its directory from just before.
func (w *erasureRig) saveAndBackUp(t *testing.T, location string) (backupID, stale string) {
	dir := w.Config().Dir
	clustertest.CloseNode(t, w.Node.Node)
	stale = filepath.Join(t.TempDir(), filepath.Base(dir))
	clustertest.NoError(t, os.CopyFS(stale, os.DirFS(dir)))
	w.startFrom(t, dir)
	return clustertest.TakeBackup(t, w.Node.Node, backup.Job{Archive: location}).ID, stale
}

func TestARestoreKeepsProtectionsUnderEveryNumber(t *testing.T) {
	t.Parallel()
	for name, goBack := range waysBack() {
		clustertest.RunSimulated(t, name, func(t *testing.T) {
			w, location := newErasureRig(t, 1), t.TempDir()
			merge := func(source, target *lifeNumber) {
				w.expect(w.office("merge", mergeArgs(source.number, target.number)), 200)
			}
			restrict := func(n *lifeNumber) {
				w.expect(w.office("restrict", numberArg("patient", n.number), codeArg("confidentiality", "R")), 200)
			}
			pair := func() (source, target *lifeNumber) { return w.newPatient(), w.newPatient() }
			earlySource, earlyTarget := pair()
			lateSource, lateTarget := pair()
			plainSource, plainTarget := pair()
			openSource, restrictedTarget := pair()
			validSource, invalidTarget := pair()
			stranger, confused := pair()
			original, orphan := pair()
			w.protect(earlySource)
			restrict(restrictedTarget)
			merge(stranger, confused)
			backupID, stale := w.saveAndBackUp(t, location)

			merge(earlySource, earlyTarget)
			merge(lateSource, lateTarget)
			merge(plainSource, plainTarget)
			merge(openSource, restrictedTarget)
			merge(validSource, invalidTarget)
			clustertest.Pause(t, recordingTime) // so that the merges share none of the later protections
			w.protect(lateTarget)
			w.expect(w.office("invalidate", numberArg("patient", invalidTarget.number)), 200)
			w.expect(w.office("unmerge", numberArg("patient", stranger.number)), 200)
			duplicate, newer := pair() // the backup has neither
			w.protect(duplicate)
			merge(duplicate, original)
			restrict(newer)
			merge(orphan, newer)
			clustertest.Pause(t, recordingTime)
			goBack(w, t, location, backupID, stale)

			w.expectProtected("the survivor of a protected number", earlyTarget, true)
			w.expectProtected("a number whose survivor was protected later", lateSource, true)
			w.expectProtected("that survivor", lateTarget, true)
			w.expectProtected("the survivor of a lost duplicate", original, true)
			w.expectProtected("a merge without protections", plainSource, false)
			const security = "meta.security.0.code"
			w.expect(w.readPatient(plainSource.number), 200, "id", plainSource.number, security, "")
			w.expect(w.readPatient(openSource.number), 200, "id", openSource.number, security, "R")
			w.expect(w.readPatient(orphan.number), 200, "id", orphan.number, security, "R")
			w.expect(w.readPatient(invalidTarget.number), 404)
			w.expect(w.readPatient(validSource.number), 404)
			w.expect(w.readPatient(stranger.number), 200, "id", stranger.number)
			clustertest.CheckIntegrity(t, w.Node.Node)
		})
	}
}

func TestARestoreKeepsAFormerIdentityHidden(t *testing.T) {
	t.Parallel()
	for name, goBack := range waysBack() {
		clustertest.RunSimulated(t, name, func(t *testing.T) {
			w, location := newErasureRig(t, 1), t.TempDir()
			former, mergedBefore, mergedAfter := w.newFullPatient(), w.newPatient(), w.newFullPatient()
			numbers := []*lifeNumber{former, mergedBefore, mergedAfter}
			w.expect(w.office("merge", mergeArgs(mergedBefore.number, former.number)), 200)
			w.vaccinate(former.number, "AB12", "39114911000001105", "2026-11-19")
			backupID, stale := w.saveAndBackUp(t, location)
			w.expect(w.office("merge", mergeArgs(mergedAfter.number, former.number)), 200)
			next := w.expect(w.office("new-identity", adoptionArgs(former.number)), 200).Get(newPath).Str

			for _, p := range recordedProtections(t, location) {
				text := fmt.Sprintf("%s %s %s %s %s", p.Subject, p.SharedWith, p.Rest, p.Attributes, p.Body)
				for _, secret := range []string{next, "Thorne", former.family} {
					if strings.Contains(text, secret) {
						t.Errorf("the archive has %q: %s", secret, text)
					}
				}
			}
			// disclosed returns the names and marks in each response under the former numbers.
			disclosed := func() (all []string) {
				note := func(where, response string) {
					secrets := []string{former.family, mergedBefore.family, mergedAfter.family}
					for _, r := range w.records {
						secrets = append(secrets, r.mark())
					}
					for _, secret := range secrets {
						if strings.Contains(response, secret) {
							all = append(all, where+": "+secret)
						}
					}
				}
				for _, n := range numbers {
					w.expect(w.readPatient(n.number), 404)
					for _, kind := range w.kinds {
						if kind.read != nil {
							note(kind.Description+" of "+n.number, kind.read(w.lifeWorld, n))
						}
					}
				}
				for _, r := range w.records {
					if r.id != "" && r.kind.readByID != nil {
						_, response := r.kind.readByID(w.lifeWorld, r.id)
						note(r.kind.Description+" by ID", response)
					}
				}
				return all
			}
			before := disclosed()
			goBack(w, t, location, backupID, stale)
			for _, found := range disclosed() {
				if !slices.Contains(before, found) {
					t.Errorf("readable again: %s", found)
				}
			}

			// The new identity is lost, so the back office gives it again, and only once.
			w.expect(w.readPatient(next), 404)
			next = w.expect(w.office("new-identity", adoptionArgs(former.number)), 200).Get(newPath).Str
			w.expect(w.readPatient(next), 200, "name.0.family", "Thorne",
				"generalPractitioner.0.identifier.value", "A83008")
			if !strings.Contains(w.body(w.get(recordPath+next+"/$everything")), "AB12") {
				t.Error("the new identity lacks the vaccination")
			}
			w.expect(w.office("new-identity", adoptionArgs(former.number)), 422)
		})
	}
}

// A shard loses a merge, while the shard of the survivor keeps running.
func TestARestoredShardSharesItsProtections(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w := newErasureRig(t, 3, func(c *cluster.Config) { c.Voters, c.Shards = 1, 3 })
		location := t.TempDir()
		host, lost, patient := w.chooseLostNode()
		protectedSource, target := patient(true), patient(false)
		source, protectedTarget := patient(true), patient(false)
		adopted := patient(true)
		w.protect(protectedSource)
		subscription := w.subscribeToMoves(onePatient + source.number)
		clustertest.TakeBackup(t, w.Node.Node, backup.Job{Archive: location})
		w.expect(w.askSubscription("Delete", subscription), 200)
		w.expect(w.office("merge", mergeArgs(protectedSource.number, target.number)), 200)
		w.expect(w.office("merge", mergeArgs(source.number, protectedTarget.number)), 200)
		w.expect(w.office("new-identity", adoptionArgs(adopted.number)), 200)
		clustertest.Pause(t, recordingTime)
		w.protect(protectedTarget)
		all := recordedProtections(t, location)

		dir := host.Config().Dir
		m, gone := w.restoreShardsOf(t, lost, host, location)
		for _, shard := range m.Cut.Shards {
			only := []base.ShardID{base.ShardID(shard.Shard)}
			if !slices.Contains(gone, only[0]) {
				continue
			}
			has := func(p record.Protection) bool { return !recovery.ShardLacks(m.Cut, shard, p) }
			lacking := slices.DeleteFunc(slices.Clone(all), has)
			tables := api.Comparisons(w.Now(), m.Cut.Version)
			_, err := recovery.ApplyProtections(t.Context(), dir, nil, only, lacking, tables)
			clustertest.NoError(t, err)
		}
		w.restart(t, host)
		clustertest.Until(t, "the shard is back", func() bool { return w.readPatient(source.number).Code < 500 })
		w.expect(w.readPatient(source.number), 200, "id", source.number)
		w.expect(w.readPatient(adopted.number), 404)
		w.expect(w.askSubscription("Get", subscription), 404)
		w.expectProtected("the restored number", source, true)
		clustertest.Pause(t, recordingTime)
		w.expectProtected("the number in a shard that kept running", target, true)
	})
}

func TestTheLastRecordOfProtectionsIsRepaired(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w, location := newErasureRig(t, 1), t.TempDir()
		clustertest.TakeBackup(t, w.Node.Node, backup.Job{Archive: location})
		w.protect(w.newPatient())
		clustertest.Pause(t, recordingTime)
		w.permit(w.newPatient().number, "No")
		want, err := json.Marshal(recordedProtections(t, location))
		clustertest.NoError(t, err)
		objects, err := filepath.Glob(filepath.Join(location, "*", "protections", "*"))
		clustertest.NoError(t, err)
		last := slices.Max(objects)
		for name, damage := range map[string]func(string) error{
			"missing": os.Remove,
			"corrupt": func(path string) error { return os.Truncate(path, 40) },
		} {
			clustertest.NoError(t, damage(last))
			clustertest.TakeBackup(t, w.Node.Node, backup.Job{Archive: location}) // this starts a check
			if got, err := json.Marshal(recordedProtections(t, location)); string(got) != string(want) {
				t.Errorf("after the last object was %s, the archive has %s: %v", name, got, err)
			}
		}
	})
}
