package importer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api"
	"vertebra/api/load"
	"vertebra/bench/people"
	"vertebra/cluster"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/recovery"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/lab/testenv"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

func TestMain(m *testing.M) { os.Exit(testenv.Suite{M: m}.Run()) }

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// testOptions returns the options for importing the texts into one shard of a new archive.
func testOptions(t testing.TB, keys *sealed.Keyring, texts ...[]byte) Options {
	dir := t.TempDir()
	a, err := archive.Open(dir, keys)
	check(t, err)
	ignore := func(int, load.BadLine) {}
	o := Options{
		Services: api.Offline{},
		Identity: "test", Patients: 1, Archive: a, Shards: 1, Replicas: 1, Dir: dir, Keys: keys, Memory: 2 * workerMemory,
		OnStart: func(bool) error { return nil }, OnBad: ignore, OnWarning: ignore, OnProgress: func(Progress) {},
	}
	for _, text := range texts {
		o.Inputs = append(o.Inputs, Input{
			Records: func(offset int64) iter.Seq2[load.Record, error] {
				return load.Scan(bytes.NewReader(text), load.Options{}, offset)
			},
		})
	}
	return o
}

// randomLines returns lines with repeated numbers, merges, duplicates and invalid dates.
func randomLines(seed uint64, count int) (text []byte) {
	rng, g := rand.New(rand.NewPCG(seed, 0)), people.New(1)
	for range count {
		pds := "{}"
		if rng.IntN(6) == 0 {
			pds = fmt.Sprintf(`{"supersededBy":%q}`, string(g.Number(rng.IntN(300))))
		}
		text = fmt.Appendf(text, `{"resource":{"resourceType":"Patient","id":%q,"gender":"male","birthDate":"1980-%02d-%02d",`+
			`"name":[{"use":"usual","family":"Quarmby","given":["Ivo"]}]},"pds":%s}`+"\n",
			string(g.Number(rng.IntN(300))), 1+rng.IntN(13), 1+rng.IntN(9), pds)
	}
	return text
}

// readBackup restores the data shard of an import.
func readBackup(t *testing.T, o Options, read func(*storage.View)) {
	t.Helper()
	moment, err := o.Archive.Find(t.Context(), archive.Choice{})
	check(t, err)
	check(t, recovery.ReadAsOf(t.Context(), o.Archive, moment, "", t.TempDir(), testKeys(t), func(v *storage.View) error {
		read(v)
		return nil
	}))
}

// patientsIn returns every version of each Patient in a backup, and each patient's possible duplicates.
func patientsIn(t *testing.T, o Options) (all []string) {
	readBackup(t, o, func(v *storage.View) {
		for state, err := range v.Records(record.Quality, 0, record.Slots-1) {
			check(t, err)
			all = append(all, gjson.GetBytes(state.Body, "d").Raw)
			for version, err := range v.History(record.Key{Subject: state.Key.Subject, Table: record.Demographics}) {
				check(t, err)
				all = append(all, string(version.Attributes)+string(version.Body))
			}
		}
	})
	return all
}

func testKeys(t *testing.T) *sealed.Keyring {
	keys, err := sealed.OpenKeyring(t.Context(), sealed.FileSource{Path: cmdtest.WriteFile(t, "1 "+strings.Repeat("A", 43)+"=\n")})
	check(t, err)
	return keys
}

// hasPlainText reports whether a work file shows a patient's name, or the checkpoint its content.
func hasPlainText(t *testing.T, o Options) bool {
	names, err := filepath.Glob(filepath.Join(o.Dir, workDirName, "*"))
	check(t, err)
	return slices.ContainsFunc(names, func(name string) bool {
		content, err := os.ReadFile(name)
		check(t, err)
		var e envelope
		return bytes.Contains(content, []byte("uarmby")) || json.Unmarshal(content, &e) == nil && json.Valid(e.State)
	})
}

// TestResume interrupts an encrypted import in every step. An interrupted run saves nothing, as after a kill.
func TestResume(t *testing.T) {
	texts := [][]byte{randomLines(1, 700), randomLines(2, 600)}
	whole := testOptions(t, nil, texts...)
	want, err := Run(t.Context(), whole)
	check(t, err)

	o, rng := testOptions(t, testKeys(t), texts...), rand.New(rand.NewPCG(1, 0))
	o.Memory = 1 << 18 // one worker, whose buffers spill between checkpoints
	o.Patients = 4 * partitionPatients
	o.checkpointDue = func() bool { return rng.IntN(2) == 0 }
	for step := Reading; step <= Verifying; step++ {
		ctx, cancel := context.WithCancel(t.Context())
		reports := 0
		o.OnProgress = func(p Progress) {
			if p.Step != step {
				return
			}
			if reports++; reports == 5 || step == Verifying {
				cancel()
			}
		}
		summary, err := Run(ctx, o)
		cancel()
		if !errors.Is(err, context.Canceled) || !summary.Resumable {
			t.Fatalf("%v: %+v, %v; want a resumable interruption", step, summary, err)
		}
		if _, err := o.Archive.Find(t.Context(), archive.Choice{}); err == nil {
			t.Fatalf("%v: the unfinished import can be restored", step)
		}
		if hasPlainText(t, o) {
			t.Fatalf("%v: a work file is not encrypted", step)
		}
		if step == Loading {
			o.Inputs = nil // they must not be needed again
		}
	}
	o.OnProgress = whole.OnProgress
	got, err := Run(t.Context(), o)
	check(t, err)
	if got.Counts != want.Counts || got.Bad == 0 || got.Backup.Key != 1 {
		t.Errorf("got %+v with key %d, want %+v", got.Counts, got.Backup.Key, want.Counts)
	}
	if !slices.Equal(patientsIn(t, o), patientsIn(t, whole)) {
		t.Error("the resumed import has different patients")
	}
}

func TestResumeRejectsOtherOptions(t *testing.T) {
	o := testOptions(t, nil, randomLines(1, 10))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	o.OnProgress = func(p Progress) {
		if p.Step == Loading {
			cancel()
		}
	}
	o.OnStart = func(bool) error {
		if _, err := Run(ctx, o); err == nil || !strings.Contains(err.Error(), "another import") {
			t.Errorf("a concurrent import returned %v", err)
		}
		return nil
	}
	if _, err := Run(ctx, o); !errors.Is(err, context.Canceled) || !hasPlainText(t, o) {
		t.Fatalf("got %v, want an interruption that leaves plain work files", err)
	}
	for name, change := range map[string]func(*Options){
		"files":  func(o *Options) { o.Identity = "other" },
		"stream": func(o *Options) { o.Identity = "" },
		"shards": func(o *Options) { o.Shards++ },
		"keys":   func(o *Options) { o.Keys = testKeys(t) },
	} {
		other := o
		change(&other)
		if summary, err := Run(t.Context(), other); err == nil || !strings.Contains(err.Error(), "have changed") || summary.Resumable {
			t.Errorf("%s: got %+v, %v", name, summary, err)
		}
	}
	o.Inputs = nil
	_, err := Run(t.Context(), o)
	check(t, err)
}

func TestBacklog(t *testing.T) {
	backfills := len(api.NewNode().Configure(cluster.Config{}).Backfills)
	for memory, postpones := range map[int64]bool{workerMemory: false, 16 << 10: true} {
		o := testOptions(t, nil, randomLines(3, 400))
		o.Memory = memory
		summary, err := Run(t.Context(), o)
		check(t, err)
		var due int64
		var markers int
		readBackup(t, o, func(v *storage.View) {
			for _, err := range v.Postings(record.FieldDue, nil, record.DueValue(summary.Backup.Time.AddDate(1, 0, 0).UnixMicro())) {
				check(t, err)
				due++
			}
			for range v.Records(record.ShardComposites, 0, record.Slots-1) {
				markers++
			}
		})
		if due != summary.Postponed || (due > 0) != postpones || markers != backfills+1 {
			t.Errorf("memory %d: %d timers, %d postponed checks, %d markers for %d backfills",
				memory, due, summary.Postponed, markers, backfills)
		}
	}
}

// BenchmarkImport imports one patient for each iteration, at national density. Use a multiple of 10,000 iterations.
func BenchmarkImport(b *testing.B) {
	var text []byte
	g := people.New(1).WithNationalDensity(true)
	for i := range b.N {
		text = append(g.Person(i).AppendLine(text), '\n')
	}
	o := testOptions(b, nil, text)
	o.Shards, o.Patients, o.Memory = 6, int64(b.N), 2<<30
	b.ReportAllocs()
	b.ResetTimer()
	summary, err := Run(b.Context(), o)
	check(b, err)
	b.ReportMetric(float64(summary.Backup.Bytes)/float64(b.N), "stored-B/op")
}
