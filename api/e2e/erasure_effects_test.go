package e2e

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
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

// Every write about a person is sent again after their erasure, both before and after the sweep.
func TestRetriesAfterAnErasure(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w := newErasureRig(t, 1)
		var retries []func()
		handler := w.handler
		w.handler = http.HandlerFunc(func(resp http.ResponseWriter, req *http.Request) {
			body, _ := io.ReadAll(req.Body)
			send := func(to http.ResponseWriter) {
				again := req.Clone(t.Context())
				again.Body = io.NopCloser(bytes.NewReader(body))
				handler.ServeHTTP(to, again)
			}
			send(resp)
			retries = append(retries, func() {
				result := httptest.NewRecorder()
				send(result)
				if result.Code >= 500 {
					t.Errorf("%s %s: %d %s", req.Method, req.URL, result.Code, result.Body)
				}
			})
		})
		person := w.newFullPatient()
		w.recordDeath(person)
		w.handler = handler
		before := w.storedTexts(nil)
		w.newPatient()
		w.mustErase(person.number)
		for range 2 {
			for _, retry := range retries {
				retry()
			}
			w.awaitRegister("erasures.#.swept", "[true]")
		}
		w.pass(8 * oneDay)
		w.collectGarbage()
		w.checkErased(w.spine, before, person)
	})
}

// An export from a plain time reports an erasure only to a client that was allowed to see the person then.
func TestExportsReportErasuresOnlyToHolders(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w := newErasureRig(t, 1)
		seen, hidden, optedOut, merged := w.newPatient(), w.newPatient(), w.newPatient(), w.newPatient()
		w.restrict(hidden, "V")
		w.expect(w.send("user:ndop", "POST", optOut, consentOf(merged.number, "active")), 201)
		w.expect(w.office("merge", mergeArgs(merged.number, optedOut.number)), 200)
		w.pass(time.Hour)
		export := "/$export?_type=Patient&_since=" + w.Now().Add(-time.Minute).Format(time.RFC3339)
		w.restrict(seen, "V")
		for _, n := range []*lifeNumber{seen, hidden, optedOut, w.newPatient()} {
			w.mustErase(n.number)
		}
		w.collectGarbage()
		w.has(w.extract("app:bulk", export), nil, slices.Sorted(slices.Values([]string{seen.number, optedOut.number})))
		if deleted := w.extract("app:bulk-dars", export+"&_purpose=research").deleted; len(deleted) != 1 {
			t.Errorf("a pseudonymised export deletes %v", deleted)
		}
	})
}

func TestOperatorsAreWarnedOfLikelyMistakes(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w := newErasureRig(t, 1)
		stays, person := w.newPatient(), w.newPatient()
		w.expect(w.hold("holds", nth(999)), 200, "unknown", "true")
		w.expect(w.office("merge", mergeArgs(stays.number, person.number)), 200)
		w.pass(time.Second)
		w.uploadAllergy(person.number, "Penicillin")
		w.expect(w.admin("POST", "erasures/plan", "nhsNumber", person.number), 200, "undecided", "")
		w.expect(w.office("unmerge", numberArg("patient", stays.number)), 200)
		for _, n := range []*lifeNumber{stays, person} {
			w.expect(w.admin("POST", "erasures/plan", "nhsNumber", n.number), 200, "undecided.0.nhsNumber", stays.number)
		}
	})
}

// The erasures of release 0.5 do not name the other patient.
func TestARestoreSeparatesFromAnOlderErasure(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w, location := newErasureRig(t, 1), t.TempDir()
		stays, person := w.newPatient(), w.newPatient()
		w.expect(w.office("merge", mergeArgs(stays.number, person.number)), 200)
		old := clustertest.TakeBackup(t, w.Node.Node, backup.Job{Archive: location})
		w.expect(w.office("unmerge", numberArg("patient", stays.number)), 200)
		w.mustErase(person.number)
		a := clustertest.OpenArchive(t, location, nil)
		id := clustertest.RestoreOptionsFor(t, a, archive.Choice{}).Moment.Backup.Cluster
		w.awaitRegister("erasures.0.swept", "true")
		w.awaitRegister("erasures.0.missingFrom", "")
		recorded, err := a.Cluster(id).Erasures(t.Context(), time.Time{})
		clustertest.NoError(t, err)
		clustertest.NoError(t, os.RemoveAll(filepath.Join(location, id, "erasures")))
		recorded[0].Separated = nil
		clustertest.NoError(t, a.Cluster(id).PutErasure(t.Context(), recorded[0]))
		w.restore(t, location, old.ID)
		w.expect(w.readPatient(stays.number), 200)
		w.expect(w.readPatient(person.number), 404)
	})
}

func TestARestoreKeepsLongerPeriods(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w, location := newErasureRig(t, 1), t.TempDir()
		set := func(years map[string]int) {
			for name, count := range years {
				w.expect(w.adminJSON("POST", "retention", fmt.Sprintf(`{"setting":%q,"years":%d}`, name, count)), 200)
			}
		}
		w.expect(w.adminJSON("POST", "retention", fmt.Sprintf(`{"setting":"audit","period":%d}`, 96*time.Minute)), 400)
		set(map[string]int{"vaccinations": 10, "implants": 10, "results": 20, "audit": 1})
		old := clustertest.TakeBackup(t, w.Node.Node, backup.Job{Archive: location})
		set(map[string]int{"vaccinations": 100, "implants": 0, "results": 10, "pointers": 10, "audit": 10})
		w.restore(t, location, old.ID)
		w.expect(w.admin("GET", "retention"), 200,
			"kinds.#.years", "[100,20]", "audit.period", fmt.Sprint(int64(3650*oneDay)))
	})
}

func TestTheRecordOfAnErasureIsVerifiedAndRepaired(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w, location := newErasureRig(t, 1), t.TempDir()
		clustertest.TakeBackup(t, w.Node.Node, backup.Job{Archive: location})
		w.awaitRegister("destinations.#", "1")
		w.mustErase(w.newPatient().number)
		w.awaitRegister("erasures.#.missingFrom", "[]")
		a := clustertest.OpenArchive(t, location, nil)
		first := clustertest.RestoreOptionsFor(t, a, archive.Choice{}).Moment
		objects, _ := filepath.Glob(filepath.Join(location, "*", "erasures", "*"))
		repaired := func() {
			clustertest.TakeBackup(t, w.Node.Node, backup.Job{Archive: location})
			clustertest.Until(t, "the record is repaired", func() bool {
				return len(backup.FindErasures(t.Context(), a, first, nil).Erasures) == 1
			})
		}
		clustertest.NoError(t, os.Truncate(objects[0], 40))
		if _, findings, err := (&archive.Verifier{Archive: a}).Verify(t.Context(), first.Backup); len(findings) != 1 {
			t.Errorf("the findings are %v: %v", findings, err)
		}
		repaired()
		clustertest.NoError(t, os.Remove(objects[0]))
		repaired()
	})
}

// A shard is restored to before an unmerge and two erasures. The nodes that kept running never serve the erased person,
// and the other patient is separated again from one in another shard.
func TestARestoredShardServesNoErasedPerson(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w, location := newErasureRig(t, 3, func(c *cluster.Config) { c.Voters, c.Shards = 1, 3 }), t.TempDir()
		host, lost, patient := w.chooseLostNode()
		person, stays, elsewhere := patient(true), patient(true), patient(false)
		dose, _ := w.vaccinate(person.number, "AB12", "39114911000001105", "2026-11-19")
		w.expect(w.office("merge", mergeArgs(stays.number, elsewhere.number)), 200)
		clustertest.TakeBackup(t, w.Node.Node, backup.Job{Archive: location})
		w.expect(w.office("unmerge", numberArg("patient", stays.number)), 200)
		w.mustErase(person.number)
		w.mustErase(elsewhere.number)
		w.awaitRegister("erasures.#.swept", "[true,true]")

		m, gone := w.restoreShardsOf(t, lost, host, location)
		_, err := recovery.ApplyErasures(t.Context(), recovery.ErasureOptions{
			Dir: host.Config().Dir, Shards: gone, Found: backup.RecoveredErasures{Since: m.Cut.Time},
			Step: api.ErasureStep(w.Now()),
		})
		clustertest.NoError(t, err)

		w.intercept(func(record.Subject, func(context.Context) error) error { return base.ErrUnavailable })
		w.restart(t, host)
		clustertest.Until(t, "the shard is back", func() bool { return w.readPatient(person.number).Code < 500 })
		w.expect(w.readPatient(person.number), 404)
		w.expect(w.ask("app:imms", "GET", dose, ""), 404)
		w.awaitRegister("erasures.#.swept", "[false,false]")
		w.intercept(nil)
		w.awaitRegister("erasures.#.swept", "[true,true]")
		w.expect(w.readPatient(stays.number), 200, "name.0.family", stays.family)
	})
}
