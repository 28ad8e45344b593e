package e2e

import (
	"strings"
	"testing"

	"vertebra/api/services/events"
	"vertebra/cluster"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

// Two of waysBack: one compares the restored data with a newer moment, and the other reads the archive's record.
const byComparison, byRecord = "a restore with a newer backup", "a recovery"

// storedSetting returns the body of a record, or "".
func (w *erasureRig) storedSetting(key record.Key) (body string) {
	err := w.store.View(w.t.Context(), key.Subject, func(r record.Reader) error {
		rec, _, err := r.Get(key)
		body = string(rec.Body)
		return err
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return body
}

func TestARestoreRevivesNoLinkMailboxOrPointer(t *testing.T) {
	t.Parallel()
	const documents = producerPath + "/DocumentReference"
	for _, name := range []string{byComparison, byRecord} {
		goBack := waysBack()[name]
		clustertest.RunSimulated(t, name, func(t *testing.T) {
			w, location := newErasureRig(t, 1), t.TempDir()
			point := func(n *lifeNumber, edits ...string) string {
				return w.create("user:clinician", documents, ownPointer(n.number, edits...))
			}
			supersede := func(n *lifeNumber, id string) string {
				return point(n, "relatesTo", `[{"code":"replaces","target":{"identifier":{"value":"`+id+`"}}}]`)
			}
			remove := func(id string) { w.expect(w.send("user:clinician", "DELETE", documents+"/"+id, ""), 200) }
			setMailbox := func(council, mailbox string) {
				w.expect(w.admin("POST", "events/system", "council", council, "mailbox", mailbox), 200)
			}
			const moved, stayed = "200000000901", "200000000902"
			setOwner := func(asid, ods string) {
				w.expect(w.admin("POST", "events/system", "asid", asid, "ods", ods), 200)
			}
			setOwner(moved, "A83008")
			setOwner(stayed, "A83008")
			baby, other, dead, adopted := w.newPatient(), w.newPatient(), w.newPatient(), w.newPatient()
			point(adopted)
			w.relate(baby.number, "mother", namingPatient(nth(1)))
			w.relate(baby.number, "stranger", namingPatient(nth(2)))
			setMailbox("X27", "CLINIC")
			setMailbox("X28", "CLINIC")
			kept, misfiled, outdated, older, ofDead := point(baby), point(baby), point(baby), point(other), point(dead)
			backupID, stale := w.saveAndBackUp(t, location)

			w.expect(w.office("unlink", numberArg("patient", baby.number), numberArg("other-patient", nth(2))), 200)
			setMailbox("X27", lifeMailbox)
			setOwner(moved, "B86016")
			remove(misfiled)
			supersede(baby, outdated)
			supersede(other, supersede(other, older))
			remove(ofDead) // a restore cannot distinguish this from an expiry
			w.recordDeath(dead)
			w.expect(w.office("new-identity", adoptionArgs(adopted.number)), 200)
			clustertest.Pause(t, recordingTime)
			goBack(w, t, location, backupID, stale)

			w.expectRelated(baby.number, "mother")
			for council, want := range map[string]string{"X27": "", "X28": "CLINIC"} {
				key := record.Key{Subject: events.AuthoritySubject, Table: record.Systems, Rest: "authority/" + council}
				if got := w.storedSetting(key); got != want {
					t.Errorf("the mailbox of %s is %q, want %q", council, got, want)
				}
			}
			for asid, want := range map[string]string{moved: "", stayed: "A83008"} {
				if got := w.storedSetting(events.SystemKey(asid)); got != want {
					t.Errorf("the owner of %s is %q, want %q", asid, got, want)
				}
			}
			found := w.body(w.pointers(baby.number)) + w.body(w.pointers(other.number)) + w.body(w.pointers(dead.number))
			for what, id := range map[string]string{
				"untouched": kept, "superseded": outdated, "twice superseded": older, "dead patient's": ofDead,
			} {
				if !strings.Contains(found, id) {
					t.Errorf("the %s pointer is lost", what)
				}
			}
			next := w.expect(w.office("new-identity", adoptionArgs(adopted.number)), 200).Get(newPath).Str
			w.expect(w.pointers(next), 200, "entry.#", "1")
			// Only a newer moment shows the deletion of a pointer.
			if name == byComparison {
				if strings.Contains(found, misfiled) {
					t.Error("the deleted pointer is back")
				}
				w.expect(w.send("user:clinician", "GET", documents+"/"+misfiled, ""), 404)
			}
			clustertest.CheckIntegrity(t, w.Node.Node)
		})
	}
}

func TestARestoreToAHeldVersionWritesItsFormats(t *testing.T) {
	t.Parallel()
	for _, name := range []string{byComparison, byRecord} {
		goBack := waysBack()[name]
		clustertest.RunSimulated(t, name, func(t *testing.T) {
			hold := func(c *cluster.Config) { c.MaxVersion = versions.Release10 }
			w, location := newErasureRig(t, 1, hold), t.TempDir()
			list := func(method, name, number string, status int) {
				t.Helper()
				follower{spine: w.spine, persona: "app:mns"}.list(method, name, number, status)
			}
			stays, removed := nth(1), nth(2)
			list("PUT", "ward", stays, 204)
			list("PUT", "ward", removed, 204)
			list("PUT", "clinic", stays, 204)
			w.startsWith = hold
			backupID, stale := w.saveAndBackUp(t, location)

			w.startsWith = nil
			clustertest.CloseNode(t, w.Node.Node)
			w.startFrom(t, w.Config().Dir)
			clustertest.Until(t, "the upgrade is complete", func() bool { return w.env().Supports(versions.Release11) })
			w.expect(follower{spine: w.spine, persona: "app:mns"}.send("DELETE", "/lists/clinic", ""), 204)
			list("DELETE", "ward", removed, 204)
			clustertest.Pause(t, recordingTime)
			w.startsWith = hold
			goBack(w, t, location, backupID, stale)

			// Release 0.10 reads an array of names, and takes every stored membership as current.
			var lists []string
			for _, stored := range w.storedTexts(nil) {
				switch {
				case stored.key.Table != record.PatientLists:
				case stored.key.Slot() == record.ControlSlot:
					lists = append(lists, stored.text)
				case !strings.HasSuffix(stored.key.Rest, "/ward") || string(stored.key.Subject) != stays:
					t.Errorf("release 0.10 would match %s", stored.text)
				}
			}
			if len(lists) == 0 || !strings.HasSuffix(lists[0], ` ["ward"]]`) {
				t.Errorf("the versions of the record of lists are %q, want an array", lists)
			}
			list("GET", "ward", stays, 204)
			list("GET", "clinic", stays, 404)
		})
	}
}
