package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/api"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/api/services/demographics"
	"vertebra/cluster"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/index"
	"vertebra/storage/record"
)

const oneDay = 24 * time.Hour

// generated matches what differs between two responses with the same records: IDs, times, and the list of accesses to a
// child protection plan.
var generated = regexp.MustCompile(`[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}|\d{4}-\d\d-\d\dT[0-9:.]+|` +
	`"accesses":\[[^]]*]`)

// TestErasure erases a person who has every declared kind of record under two merged numbers. The first attempt stops
// halfway. Eight days later, no replica has their details, and their numbers are only where the manual says.
func TestErasure(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		nodes := 3
		if testing.Short() {
			nodes = 1
		}
		w := newErasureRig(t, nodes)
		person, merged, other := w.newFullPatient(), w.newFullPatient(), w.newFullPatient()
		w.expect(w.office("merge", mergeArgs(merged.number, person.number)), 200)
		w.merge(merged, person, true)
		w.recordDeath(person)
		w.registerDeath(person) // a second registration stays unresolved
		w.expect(w.hold("holds", merged.number), 200)
		clustertest.Pause(t, 30*time.Second)
		before := w.storedTexts(nil)
		for _, kind := range w.kinds {
			if !slices.ContainsFunc(before, func(e storedText) bool {
				return e.key.Table == kind.Table && strings.Contains(e.text, person.number)
			}) {
				t.Fatalf("the person has no %s", kind.Description)
			}
		}
		responses := w.checkViews(other)

		w.expect(w.admin("POST", "erasures/plan", "nhsNumber", person.number), 200, "confirm", "", "holds.#", "1")
		w.expect(w.hold("holds/release", person.number), 200)
		code := w.erasureCode(merged.number)
		w.takeAuditEntries()
		var budget atomic.Int32
		budget.Store(7)
		w.intercept(func(_ record.Subject, decide func(context.Context) error) error {
			if budget.Add(-1) < 0 {
				return base.ErrUnavailable
			}
			return decide(t.Context())
		})
		id := w.expect(w.erase(merged.number, code), 200, "finished", "false").Get("id").Str
		w.intercept(nil)
		if !slices.ContainsFunc(w.takeAuditEntries(), func(e audit.Entry) bool {
			return e.Operation == "ErasePerson "+id+" Order 12" && len(e.Subjects) == 2
		}) {
			t.Error("the audit log lacks the erasure")
		}
		w.awaitRegister("erasures.#.swept", "[true]")
		w.expect(w.erase(merged.number, code), 200, "finished", "true", "id", id)

		for kind, response := range w.checkViews(other) {
			if generated.ReplaceAllString(response, "") != generated.ReplaceAllString(responses[kind], "") {
				t.Errorf("another patient's %s changed from\n%s\nto\n%s", kind.Description, responses[kind], response)
			}
		}
		w.checkAcceptsNothing(person, merged)

		w.pass(8 * oneDay)
		w.collectGarbage()
		for _, s := range w.spines {
			w.checkErased(s, before, person, merged)
			clustertest.CheckIntegrity(t, s.Node.Node)
		}
		if nodes > 1 {
			clustertest.CompareAll(t, w.Node.Node)
		}
	})
}

// takeAuditEntries returns the audit entries so far, and makes room for more.
func (s *spine) takeAuditEntries() (all []audit.Entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, s.accesses = s.accesses, nil
	return all
}

// checkAcceptsNothing tries to write to every erased table under erased numbers, and to create their Patients again.
func (w *erasureRig) checkAcceptsNothing(numbers ...*lifeNumber) {
	for _, n := range numbers {
		w.expect(w.readPatient(n.number), 404)
		w.expect(w.hold("holds", n.number), 404)
		if w.tryLoad(n, "", "") == nil {
			w.t.Error("an erased person was loaded again")
		}
		err := w.store.Update(w.t.Context(), record.Subject(n.number), func(tx *txn.Tx) error {
			created, err := demographics.BackOffice{}.Create(tx, []byte(`{}`), nil, 0, w.Now())
			if created {
				return errors.New("an erased number was issued again")
			}
			return err
		})
		if err != nil {
			w.t.Error(err)
		}
		for _, kind := range catalogue() {
			for _, table := range kind.Tables() {
				if kind.Retention.Erasure != service.ErasureDeletes {
					continue
				}
				err := w.store.Update(w.t.Context(), record.Subject(n.number), func(tx *txn.Tx) error {
					tx.Put(record.Write{Key: record.Key{Subject: tx.Subject(), Table: table}, Body: []byte("{}")})
					return nil
				})
				if err == nil {
					w.t.Errorf("table %d accepted a record of an erased person", table)
				}
			}
		}
	}
}

// checkErased scans a node's replicas and search index for the details and numbers of erased people.
func (w *erasureRig) checkErased(s *spine, before []storedText, numbers ...*lifeNumber) {
	// The numbers may stay in the tables that an erasure leaves, in the tombstone, and in the back office's notes.
	keepsNumber := map[record.Table]bool{
		record.Demographics: true, record.IdentityNotes: true, record.IdentityOperations: true,
	}
	for _, kind := range catalogue() {
		for _, table := range kind.Tables() {
			r := kind.Retention
			keepsNumber[table] = r.Remains != "" && (keepsNumber[table] || r.Erasure == service.ErasureLeaves)
		}
	}
	keepsNumber[record.Events], keepsNumber[record.OutboxQueue], keepsNumber[record.DeadLetters] = false, false, false
	all := s.storedTexts(before)
	for _, n := range numbers {
		details := []string{n.family, n.given, n.birth, n.postcode, strings.ReplaceAll(n.postcode, " ", "")}
		for _, r := range w.records {
			if r.under == n && r.kind.Table != record.Activities { // that mark is also the provider's ID for its file
				details = append(details, r.mark())
			}
		}
		for _, e := range all {
			if strings.Contains(e.text, n.number) && !keepsNumber[e.key.Table] {
				w.t.Errorf("a %s in table %d has the number: %.300q", e.what, e.key.Table, e.text)
			}
			for _, detail := range details {
				if strings.Contains(e.text, strings.ToLower(detail)) {
					w.t.Errorf("a %s in table %d has %q: %.300q", e.what, e.key.Table, detail, e.text)
				}
			}
		}
	}
	// CheckIntegrity compares the terms of each indexed document with the stored document, which has been scanned.
	engine, indexed := s.Host().Index, 0
	err := errors.Join(engine.Flush(w.t.Context()),
		engine.Digests(w.t.Context(), func(_ uint16, _ uint8, id string, _ index.TermDigest) bool {
			indexed++
			if slices.ContainsFunc(numbers, func(n *lifeNumber) bool { return strings.Contains(id, n.number) }) {
				w.t.Errorf("the search index has the document %q", id)
			}
			return true
		}))
	if err != nil || indexed == 0 {
		w.t.Errorf("the search index has %d documents: %v", indexed, err)
	}
}

// An erasure needs the code of that person as they are now, a reason, no hold, and an upgraded cluster.
func TestErasureNeedsConfirmation(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w := newErasureRig(t, 1)
		person, other, third := w.newPatient(), w.newPatient(), w.newPatient()
		code := w.erasureCode(person.number)
		w.expect(w.erase(other.number, code), 409)
		w.expect(w.erase(person.number, ""), 409)
		w.expect(w.erase("9990000019", code), 400)
		w.expect(w.admin("POST", "erasures", "nhsNumber", person.number, "confirm", code), 400)

		w.mustLoad(other, "", `"supersededBy":"`+person.number+`"`)
		w.expect(w.erase(person.number, code), 409)

		code = w.erasureCode(person.number)
		w.expect(w.hold("holds", third.number), 200)
		w.expect(w.office("merge", mergeArgs(third.number, person.number)), 200)
		w.expect(w.admin("POST", "holds/list"), 200, "held.#", "3")
		w.expect(w.erase(person.number, code), 409)
		w.expect(w.erase(person.number, w.erasureCode(person.number)), 409)
		w.expect(w.hold("holds/release", other.number), 200)
		w.expect(w.admin("POST", "holds/list"), 200, "held.#", "0")

		// A load separates a number after the erasure has been confirmed, and before it reaches that number.
		code = w.erasureCode(person.number)
		var updates atomic.Int32
		w.intercept(func(subject record.Subject, decide func(context.Context) error) error {
			if string(subject) == other.number && updates.Add(1) == 2 { // the first takes its lock
				w.mustLoad(other, "", "")
			}
			return decide(t.Context())
		})
		w.expect(w.erase(person.number, code), 200, "finished", "true")
		w.expect(w.readPatient(other.number), 200, "name.0.family", other.family)
		w.expect(w.readPatient(person.number), 404)
		w.expect(w.readPatient(third.number), 404)
		w.awaitRegister("erasures.#.swept", "[true]")
	})
}

// A restore of an older backup serves nobody until it has erased the person again, or says that it could not check.
func TestRestoreErasesAgain(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w := newErasureRig(t, 1)
		person, other := w.newPatient(), w.newPatient()
		first, second := t.TempDir(), t.TempDir()
		for _, location := range []string{first, second} {
			clustertest.TakeBackup(t, w.Node.Node, backup.Job{Archive: location})
		}
		w.awaitRegister("destinations.#", "2")
		clustertest.NoError(t, os.Rename(second, second+"-away"))
		w.expect(w.erase(person.number, w.erasureCode(person.number)), 200, "finished", "true")
		w.awaitRegister("erasures.0.missingFrom", fmt.Sprintf("[%q]", second))
		awaitProblem(w.spine, "an erasure is not recorded in "+second)
		clustertest.NoError(t, os.Rename(second+"-away", second))
		w.awaitRegister("erasures.0.missingFrom", "")

		var paused atomic.Bool
		restore := func(location string) *spine {
			a := clustertest.OpenArchive(t, location, nil)
			options := clustertest.RestoreOptionsFor(t, a, archive.Choice{})
			options.Drop, options.Set = api.AfterRestore()
			maps.Copy(options.Set, backup.FindErasures(t.Context(), a, options.Moment, nil).Records(options.Moment))
			services := api.NewNode()
			node := clustertest.RestoreStandalone(t, options, func(c *cluster.Config) { *c = services.Configure(*c) })
			return openSpine(t, services, node, func(s *spine) {
				s.around = func(_ record.Subject, decide func(context.Context) error) error {
					if paused.Load() {
						return base.ErrUnavailable
					}
					return decide(t.Context())
				}
			})
		}
		paused.Store(true)
		s := restore(first)
		awaitProblem(s, "erasures are being applied again")
		s.expect(s.readPatient(person.number), 503)
		paused.Store(false)
		s.awaitRegister("erasures.#.swept", "[true]")
		s.expect(s.readPatient(person.number), 404)
		s.expect(s.readPatient(other.number), 200)
		s.expect(s.admin("GET", "erasures"), 200, "destinations.#", "0")
		s.expect(s.admin("POST", "erasures/reapply"), 200, "erasures", "1")
		s.awaitRegister("reapplying", "")

		objects, err := filepath.Glob(filepath.Join(second, "*", "erasures", "*"))
		if err != nil || len(objects) != 1 || strings.Contains(objects[0], person.number) {
			t.Fatalf("the archive has %q: %v", objects, err)
		}
		clustertest.NoError(t, os.Remove(objects[0]), os.WriteFile(objects[0], []byte("damaged"), 0o600))
		s = restore(second)
		awaitProblem(s, "could not check for erased people")
		s.expect(s.admin("POST", "erasures/checked"), 200)
		s.expect(s.admin("GET", "erasures"), 200, "unchecked", "")
	})
}

// awaitProblem waits until the cluster's status has a problem with a text.
func awaitProblem(s *spine, text string) {
	s.t.Helper()
	clustertest.Until(s.t, text, func() bool {
		status, _ := s.Status(s.t.Context())
		return strings.Contains(fmt.Sprint(status.Problems), text)
	})
}

// Every period that can be set deletes the existing records of dead patients once it is over, and no others. A legal hold
// stops that, and every fixed expiry too.
func TestRetentionPeriods(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w := newErasureRig(t, 1)
		dead, held, living := w.newFullPatient(), w.newFullPatient(), w.newFullPatient()
		w.recordDeath(dead)
		w.recordDeath(held)
		w.expect(w.hold("holds", held.number), 200)
		set := func(name string, years, status int) {
			w.expect(w.adminJSON("POST", "retention", fmt.Sprintf(`{"setting":%q,"years":%d}`, name, years)), status)
		}
		passYears := func(years int) {
			for range years {
				w.pass(366 * oneDay)
				clustertest.Pause(t, 2*time.Second)
			}
		}
		all := w.storedTexts(nil)
		first := all
		look := func() {
			w.collectGarbage()
			all = w.storedTexts(first)
		}
		check := func(when string, n *lifeNumber, adjustable, fixed bool) {
			t.Helper()
			for _, kind := range w.kinds {
				if kind.Retention.Setting.Name != "" && (len(versionsOf(all, n.number, kind.Tables()...)) > 0) != adjustable {
					t.Errorf("%s: %s are kept: %t", when, kind.Description, !adjustable)
				}
				content := func(text string) bool { return strings.Contains(text, "mark0") || len(text) > 100 }
				kept := slices.ContainsFunc(versionsOf(all, n.number, kind.Table), content)
				if kind.Retention.Expiring != nil && n != living && kept != fixed {
					t.Errorf("%s: %s are kept: %t", when, kind.Description, kept)
				}
			}
		}

		passYears(10)
		look()
		check("by default", dead, true, false)
		set("no-such", 8, 400)
		each := func(years func(service.RetentionSetting) int, status int) {
			for _, kind := range w.kinds {
				if setting := kind.Retention.Setting; setting.Name != "" {
					set(setting.Name, years(setting), status)
				}
			}
		}
		each(func(s service.RetentionSetting) int { return s.MinYears - 1 }, 400)
		each(func(s service.RetentionSetting) int { return s.MaxYears + 1 }, 400)
		each(func(service.RetentionSetting) int { return 14 }, 200)
		passYears(1) // 13 years after the deaths
		look()
		check("before the end", dead, true, false)
		passYears(1)
		look()
		check("at the end", dead, false, false)
		check("alive", living, true, false)
		check("under a hold", held, true, true)
		w.expect(w.hold("holds/release", held.number), 200)
		w.pass(8 * oneDay)
		look()
		check("after the hold", held, false, false)
		w.expect(w.readPatient(dead.number), 200)
		clustertest.CheckIntegrity(t, w.Node.Node)
	})
}
