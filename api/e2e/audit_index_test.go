package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api"
	"vertebra/api/server/apitest"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// smallSteps makes the index merge after only a few blocks.
var smallSteps = audit.StepSizes{Places: 40, Blocks: 12, MinBlocks: 5, Merge: 3, Runs: 6}

// indexStep runs one indexing step, as a timer does. If lost is set, the node crashes before it commits the result.
func indexStep(t *testing.T, over *apitest.Cluster, lost bool) (more bool) {
	t.Helper()
	step, err := archive.IndexStep(t.Context(), over, "audit/0", smallSteps, slog.New(slog.DiscardHandler))
	if err == nil && !lost {
		_, err = over.Update(t.Context(), "audit/0", record.RequestID{}, func(v record.Reader) (record.Mutation, error) { return step.Finish(v, over.Time) })
	}
	if err != nil && !strings.Contains(err.Error(), "changed meanwhile") { // a newly shipped block changed the index
		t.Fatal(err)
	}
	return lost || err != nil || step.More
}

// The index must always return the same accesses to a patient as a full scan. Two nodes write entries, and one of them
// sometimes stops shipping for days or loses its log. The index is built, merged and interrupted while blocks expire.
// The first blocks predate the index.
func TestIndexOfAccesses(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := mathrand.New(mathrand.NewPCG(seed, 7))
			over := &apitest.Cluster{Time: testDate()}
			open := func(name string) (*audit.Log, *archive.Shipper) {
				l, err := audit.Open(audit.Options{FS: machineFiles{}, Dir: filepath.Join(t.TempDir(), name), Name: name,
					Secret: bytes.Repeat([]byte{1}, audit.SecretBytes), Random: rand.Reader, Now: time.Now})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = l.Close() })
				return l, &archive.Shipper{Cluster: over, Log: l, Keep: 1e6 * time.Hour, Logger: slog.New(slog.DiscardHandler)}
			}
			one, first := open("n1@ab")
			two, second := open("n2@ab")
			ship := func(s *archive.Shipper) {
				if _, err := s.Round(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			edge := auditedEdge(t, over, openAuditLog(t, filepath.Join(t.TempDir(), "questions")))
			for round := range 240 {
				indexed := round > 60
				over.Edit = nil
				if !indexed {
					over.Edit = apitest.Without(record.AuditIndexes)
				}
				over.Time = over.Time.Add(time.Duration(r.IntN(90)) * time.Minute)
				look := func(l *audit.Log) {
					e := apitest.AccessAt(over.Time.Add(-time.Duration(r.IntN(2000)) * time.Millisecond))
					e.Subjects = nil
					for range r.IntN(4) {
						e.Subjects = append(e.Subjects, person(5+r.IntN(6)))
					}
					if r.IntN(4) == 0 {
						e.User, e.Patient = "", string(person(5+r.IntN(6)))
					}
					if err := l.Append(e); err != nil {
						t.Fatal(err)
					}
				}
				look(one)
				if round%8 < 4 {
					look(two)
				}
				ship(first)
				if round%8 == 7 { // ships entries that are hours old
					ship(second)
				}
				if round%90 == 89 { // sequence numbers are reused
					two, second = open("n2@ab")
				}
				if !indexed {
					continue
				}
				if r.IntN(3) == 0 {
					shipped := false
					over.Before = func(_ context.Context, call string) error { // ship blocks during the step
						if call == "Decide" && !shipped && r.IntN(2) == 0 {
							shipped = true
							look(one)
							ship(first)
							ship(second)
						}
						return nil
					}
					for more, most := true, r.IntN(12); more && most > 0; most-- {
						more = indexStep(t, over, r.IntN(12) == 0)
					}
					over.Before = nil
				}
				if r.IntN(40) == 0 {
					forgetBlocks(t, over, r.IntN(30))
				}
				if round%8 == 7 || r.IntN(8) == 0 {
					compareIndexWithScan(t, edge, r, over.Time)
				}
			}
			if t.Failed() {
				return
			}
			view, _ := over.View(t.Context(), "audit/0", base.Freshness{})
			rec, found, err := view.Get(audit.IndexKey("audit/0"))
			index, failed := audit.DecodePeopleIndex(rec)
			if err != nil || failed != nil || !found || index.Through == 0 || len(index.Runs) > 20 || !slices.ContainsFunc(index.Runs, func(r audit.Run) bool { return r.Level > 1 }) {
				t.Errorf("%v %v: not much was tried: %+v", err, failed, index)
			}
		})
	}
}

// Blocks that arrive out of order are found immediately and permanently. This covers entries shipped after the index
// has passed their time, and blocks whose keys sort below those being indexed.
func TestIndexAndLateBlocks(t *testing.T) {
	t.Parallel()
	over := &apitest.Cluster{Time: testDate()}
	edge := auditedEdge(t, over, openAuditLog(t, filepath.Join(t.TempDir(), "questions")))
	type node struct {
		log  *audit.Log
		ship func()
	}
	start := func(name string) node {
		l, err := audit.Open(audit.Options{FS: machineFiles{}, Dir: filepath.Join(t.TempDir(), name), Name: name,
			Secret: bytes.Repeat([]byte{1}, audit.SecretBytes), Random: rand.Reader, Now: time.Now})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		s := &archive.Shipper{Cluster: over, Log: l, Keep: 1e6 * time.Hour, Logger: slog.New(slog.DiscardHandler)}
		return node{l, func() {
			if _, err := s.Round(t.Context()); err != nil {
				t.Fatal(err)
			}
		}}
	}
	looked := 0
	look := func(n node, ago time.Duration) {
		if err := n.log.Append(apitest.AccessAt(over.Time.Add(-ago))); err != nil {
			t.Fatal(err)
		}
		looked++
	}
	finds := func(when string) {
		t.Helper()
		found := strings.Count(askAccesses(t, edge, "auditor", `{"nhsNumber":"9000000009"}`).Body.String(), "demographics/Read")
		if found != looked {
			t.Errorf("%s: %d accesses found of %d", when, found, looked)
		}
	}
	// goOn indexes all existing blocks and some new ones, so that queries for earlier times rely on the index alone.
	goOn := func(n node) {
		for range 3 {
			over.Time = over.Time.Add(time.Hour)
			for range 6 {
				look(n, 0)
				n.ship()
			}
			for indexStep(t, over, false) {
			}
		}
	}
	one, away, lost := start("n1@ab"), start("n2@ab"), start("n3@ab")
	goOn(one)
	look(away, 2*time.Hour)
	away.ship()
	finds("shipped late")
	goOn(one)
	finds("shipped late, and taken up")

	for range 8 {
		look(lost, 0)
		lost.ship()
	}
	step, err := archive.IndexStep(t.Context(), over, "audit/0", smallSteps, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	again := start("n3@ab")  // reuses its sequence numbers
	look(again, time.Minute) // otherwise the block would be a duplicate
	again.ship()
	look(again, time.Minute) // otherwise the block would be a duplicate
	again.ship()
	if _, err := over.Update(t.Context(), "audit/0", record.RequestID{}, func(v record.Reader) (record.Mutation, error) { return step.Finish(v, over.Time) }); err != nil {
		t.Fatal(err)
	}
	finds("shipped while others were taken up")
	goOn(one)
	finds("shipped while others were taken up, and taken up")

	// The index advances while the clock is wrong. Blocks written after the correction are then late.
	correct, before := over.Time, looked
	over.Time = over.Time.AddDate(1, 0, 0)
	goOn(one)
	over.Time, looked = correct.Add(time.Minute), before
	look(one, 0)
	one.ship()
	finds("shipped after the clock was set back")
	found := 0
	_, err = (&archive.Archive{Cluster: over}).Newest(t.Context(), audit.Query{From: over.Time, To: over.Time}, []record.Subject{"9000000009"},
		func(*audit.Record) bool { found++; return true })
	if err != nil || found != 1 {
		t.Errorf("after the clock was set back, the patient's query finds %d accesses, want 1: %v", found, err)
	}
}

// A deposed leader's step may run between the writes of the new leader's step and its commit, and then never commit.
func TestIndexWithOverlappingSteps(t *testing.T) {
	t.Parallel()
	over := &apitest.Cluster{Time: testDate()}
	edge := auditedEdge(t, over, openAuditLog(t, filepath.Join(t.TempDir(), "questions")))
	l := openAuditLog(t, filepath.Join(t.TempDir(), "audit"))
	s := &archive.Shipper{Cluster: over, Log: l, Keep: 1e6 * time.Hour, Logger: slog.New(slog.DiscardHandler)}
	for accesses := 1; accesses <= 80; accesses++ {
		over.Time = over.Time.Add(time.Minute)
		if err := l.Append(apitest.AccessAt(over.Time)); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Round(t.Context()); err != nil {
			t.Fatal(err)
		}
		step, err := archive.IndexStep(t.Context(), over, "audit/0", smallSteps, s.Logger)
		if err != nil {
			t.Fatal(err)
		}
		if accesses%2 == 0 {
			indexStep(t, over, true)
		}
		_, err = over.Update(t.Context(), "audit/0", record.RequestID{}, func(v record.Reader) (record.Mutation, error) { return step.Finish(v, over.Time) })
		if err != nil && (accesses%2 != 0 || !strings.Contains(err.Error(), "changed meanwhile")) {
			t.Fatal(err)
		}
		export := askAccesses(t, edge, "auditor", `{"nhsNumber":"9000000009"}`).Body.String()
		if found := strings.Count(export, "demographics/Read"); found != accesses {
			t.Fatalf("the export has %d of %d accesses", found, accesses)
		}
	}
}

// Indexing continues even when there are many runs that are too far apart to merge.
func TestIndexOfManyRuns(t *testing.T) {
	t.Parallel()
	over := &apitest.Cluster{Time: time.Date(2020, 11, 20, 12, 0, 0, 0, time.UTC)}
	l := openAuditLog(t, filepath.Join(t.TempDir(), "audit"))
	s := &archive.Shipper{Cluster: over, Log: l, Keep: 1e6 * time.Hour, Logger: slog.New(slog.DiscardHandler)}
	const months = 12
	for range months {
		for range 2 * smallSteps.MinBlocks {
			over.Time = over.Time.Add(72 * time.Hour)
			if err := l.Append(apitest.AccessAt(over.Time)); err != nil {
				t.Fatal(err)
			}
			if _, err := s.Round(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		for indexStep(t, over, false) {
		}
	}
	view, _ := over.View(t.Context(), "audit/0", base.Freshness{})
	rec, _, err := view.Get(audit.IndexKey("audit/0"))
	index, failed := audit.DecodePeopleIndex(rec)
	if behind := over.Time.Sub(time.Unix(index.Through, 0)); err != nil || failed != nil || len(index.Runs) <= smallSteps.Runs || behind > 40*24*time.Hour {
		t.Errorf("%v %v: %d runs, %s behind", err, failed, len(index.Runs), behind)
	}
}

func person(n int) record.Subject { return record.Subject(fmt.Sprintf("90000000%02d", n)) }

// forgetBlocks deletes the first n blocks, as retention timers do.
func forgetBlocks(t *testing.T, over *apitest.Cluster, n int) {
	t.Helper()
	_, err := over.Update(t.Context(), "audit/0", record.RequestID{}, func(v record.Reader) (m record.Mutation, err error) {
		for rec, err := range v.Scan("audit/0", record.AuditBlocks) {
			if err != nil || len(m.Writes) == n {
				return m, err
			}
			m.Writes = append(m.Writes, record.Write{Key: rec.Key})
		}
		return m, nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// compareIndexWithScan compares an indexed query for one patient with a scan of all accesses.
func compareIndexWithScan(t *testing.T, edge *api.Edge, r *mathrand.Rand, now time.Time) {
	t.Helper()
	number := "9000000009"
	from := now.Add(-time.Duration(r.IntN(400)) * time.Hour)
	to := from.Add(time.Duration(r.IntN(400)) * time.Hour)
	within := fmt.Sprintf(`"from":%q,"to":%q`, from.Format(time.RFC3339), to.Format(time.RFC3339))
	if r.IntN(3) == 0 {
		within = `"from":"2020-01-01T00:00:00Z"`
	}
	events := func(question string) (ids []string) {
		resp := askAccesses(t, edge, "auditor", question)
		if resp.Code != 200 {
			t.Fatalf("%s: %d %s", question, resp.Code, resp.Body.String())
		}
		for line := range strings.Lines(resp.Body.String()) {
			if strings.Contains(line, `"value":"`+number+`"},"display"`) || strings.Contains(line, `{"what":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"`+number+`"}`) {
				ids = append(ids, gjson.Get(line, "id").String()+gjson.Get(line, "recorded").String())
			}
		}
		slices.Sort(ids)
		return ids
	}
	want, got := events(`{`+within+`}`), events(`{"nhsNumber":"`+number+`",`+within+`}`)
	if !slices.Equal(want, got) {
		t.Fatalf("%s: the index gives %d accesses, the search %d", within, len(got), len(want))
	}
}
