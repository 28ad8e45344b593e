package archive_test

import (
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

	"vertebra/api/framework/txn"
	"vertebra/api/server/apitest"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/api/server/backend"
	backups "vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

const (
	day       = 24 * time.Hour
	retention = 8 * 365 * day
	// home is the only home of a cluster with one shard.
	home record.Subject = "audit/0"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// keeping is the audit log's part of one node.
type keeping struct {
	*archive.Archive
	indexer *archive.Indexer
	keeper  *archive.Keeper
}

func newKeeping(over backend.Cluster, d archive.Destinations) *keeping {
	objects, log := &archive.Objects{Destinations: d}, slog.New(slog.DiscardHandler)
	return &keeping{
		&archive.Archive{Cluster: over, Objects: objects}, &archive.Indexer{Cluster: over, Log: log},
		archive.NewKeeper(over, objects, func() time.Duration { return retention }, log),
	}
}

// openShipper opens a log with the cluster's secret.
func openShipper(t testing.TB, over backend.Cluster, dir, name string) *archive.Shipper {
	t.Helper()
	options := audit.Options{FS: unsyncedFiles{}, Dir: dir, Name: name, Random: rand.Reader, Now: time.Now}
	log, err := archive.OpenLog(t.Context(), over, options)
	check(t, err)
	t.Cleanup(func() { _ = log.Close() })
	return &archive.Shipper{Cluster: over, Log: log, Keep: retention, KeepLocal: day,
		Logger: slog.New(slog.DiscardHandler)}
}

// export returns the results of an auditor's query.
func (k *keeping) export(ctx context.Context, q audit.Query) (lines []string, err error) {
	if q.From.IsZero() {
		q.From, q.To = k.Cluster.Now().AddDate(-100, 0, 0), k.Cluster.Now().Add(time.Hour)
	}
	err = archive.Each(k.Archive, ctx, q, []record.Subject{q.Person}, func(r *audit.Record) error {
		lines = append(lines, fmt.Sprintf("%+v", *r))
		return nil
	})
	return lines, err
}

// accessRecord returns the request IDs in a patient's record, sorted. It follows partial results to the end.
func (k *keeping) accessRecord(ctx context.Context, person record.Subject) (requests []string, err error) {
	for q := (audit.Query{From: k.Cluster.Now().AddDate(-9, 0, 0), To: k.Cluster.Now()}); q.To.After(q.From); {
		var page []audit.Record
		since, err := k.Newest(ctx, q, []record.Subject{person}, func(r *audit.Record) bool {
			page = append(page, *r)
			return true
		})
		if err != nil {
			return nil, err
		}
		for _, r := range page {
			if !time.UnixMicro(r.Time).Before(since) {
				requests = append(requests, r.Request)
			}
		}
		q.To = since.Add(-time.Microsecond)
	}
	slices.Sort(requests)
	return requests, nil
}

// verify returns the sum of the reports of a check. Its End is that of the last home.
func (k *keeping) verify(ctx context.Context, req archive.VerifyRequest) (total archive.HomeReport, err error) {
	err = k.Verify(ctx, req, func(r archive.HomeReport) error {
		total.Findings, total.Notes = append(total.Findings, r.Findings...), append(total.Notes, r.Notes...)
		total.Stored.Add(r.Stored)
		total.Archived.Add(r.Archived)
		total.Expired.Add(r.Expired)
		total.Unsealed.Add(r.Unsealed)
		total.Unsigned.Add(r.Unsigned)
		if r.Home != "" {
			total.End = r.End
		}
		return nil
	})
	return total, err
}

// variedAccess returns a read by one of a million users, with fields that are as random as real ones.
func variedAccess(rng *mathrand.Rand, at time.Time, person record.Subject) audit.Entry {
	application := mathrand.New(mathrand.NewPCG(rng.Uint64N(40), 0))
	operation := [][2]string{{"demographics", "ReadPatient"}, {"demographics", "SearchPatients"},
		{"summaries", "ReadSummary"}, {"prescriptions", "ReleasePrescriptions"}, {"pointers", "SearchPointers"}}[rng.IntN(5)]
	uuid := func(r *mathrand.Rand) string {
		return fmt.Sprintf("%08x-%04x-4%03x-%04x-%012x",
			r.Uint32(), r.IntN(1<<16), r.IntN(1<<12), r.IntN(1<<16), r.Uint64()>>16)
	}
	return audit.Entry{
		Time: at.UnixMicro() + rng.Int64N(1e6), Mode: "user-restricted", Application: uuid(application),
		User: fmt.Sprintf("555%09d", rng.IntN(1e6)*997), Role: fmt.Sprintf("555%09d", rng.IntN(1e9)),
		Organisation: fmt.Sprintf("%c%05d", 'A'+rng.IntN(26), rng.IntN(1e5)), Service: operation[0], Operation: operation[1],
		Subjects: []record.Subject{person}, Request: uuid(rng), Status: 200,
		Source: fmt.Sprintf("10.%d.%d.%d", rng.IntN(256), rng.IntN(256), rng.IntN(256)),
	}
}

func randomPerson(rng *mathrand.Rand) record.Subject {
	return record.Subject(fmt.Sprintf("9%09d", rng.IntN(1e9)))
}

// fakeDestinations opens archives without a node.
type fakeDestinations struct {
	id   string
	wrap func(backups.Store) backups.Store
}

func (d *fakeDestinations) ClusterID(context.Context) (string, error) { return d.id, nil }

func (d *fakeDestinations) CheckShared(_ context.Context, location string) (string, error) {
	return location, nil
}

func (d *fakeDestinations) OpenAudit(location, id string) (objstore.Folder, error) {
	a, err := backups.Open(location, nil)
	if err != nil {
		return nil, err
	}
	if d.wrap != nil {
		a = a.WithStore(d.wrap)
	}
	return a.Audit(id), nil
}

// sealedRig is a cluster in memory whose timers run only when a test says so.
type sealedRig struct {
	*keeping
	t            *testing.T
	over         *apitest.Cluster
	destinations *fakeDestinations
	shipper      *archive.Shipper
	rng          *mathrand.Rand
	dir          string // of the archive
}

func newSealedRig(t *testing.T) *sealedRig {
	r := &sealedRig{t: t, over: &apitest.Cluster{Time: time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)},
		destinations: &fakeDestinations{id: "c1"}, rng: mathrand.New(mathrand.NewPCG(1, 2)), dir: t.TempDir()}
	r.keeping, r.shipper = newKeeping(r.over, r.destinations), openShipper(t, r.over, t.TempDir(), "n1@ab")
	r.shipper.Objects = r.Objects
	return r
}

// ship stores blocks of three entries, a step apart. The patients are homePatient(0) and random ones.
func (r *sealedRig) ship(blocks int, step time.Duration) {
	r.t.Helper()
	for range blocks {
		for _, person := range []record.Subject{homePatient(0), randomPerson(r.rng), randomPerson(r.rng)} {
			check(r.t, r.shipper.Log.Append(variedAccess(r.rng, r.over.Time, person)))
		}
		r.over.Time = r.over.Time.Add(step)
		must(r.shipper.Round(r.t.Context()))
	}
}

// fire runs the timer of a record, if the record exists.
func (r *sealedRig) fire(task jobapi.TimerTask, key record.Key) {
	r.t.Helper()
	v := must(r.over.View(r.t.Context(), key.Subject, base.Freshness{}))
	if _, found, _ := v.Get(key); !found {
		return
	}
	rule := must(task(v, key, r.over.Time))(r.t.Context())
	must(r.over.Update(r.t.Context(), key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		return rule(v, key, r.over.Time)
	}))
}

// pass lets time pass, and then runs the recurring timers often enough to finish their work.
func (r *sealedRig) pass(d time.Duration) {
	r.t.Helper()
	r.over.Time = r.over.Time.Add(d)
	for range 12 {
		r.over.Time = r.over.Time.Add(10 * time.Minute)
		r.fire(r.indexer.Due, audit.IndexKey(home))
		r.fire(r.keeper.Due, record.Key{Subject: home, Table: record.AuditChains, Rest: "seal"})
		r.fire(r.keeper.Due, record.Key{Subject: home, Table: record.AuditChains, Rest: "move"})
	}
}

// moveAll names the archive, and lets a month pass.
func (r *sealedRig) moveAll() {
	r.t.Helper()
	must(r.ChangePlan(r.t.Context(), archive.PlanChange{Location: r.dir, After: 7 * day}))
	r.pass(30 * day)
}

// records returns the home's records in a table, in order.
func (r *sealedRig) records(table record.Table) (all []record.Record) {
	for rec, err := range must(r.over.View(r.t.Context(), home, base.Freshness{})).Scan(home, table) {
		check(r.t, err)
		rec.Body, rec.Attributes = slices.Clone(rec.Body), slices.Clone(rec.Attributes)
		all = append(all, rec)
	}
	return all
}

// put writes records as they are.
func (r *sealedRig) put(records ...record.Record) {
	for _, rec := range records {
		r.write(record.Write{Key: rec.Key, Attributes: rec.Attributes, Body: rec.Body})
	}
}

func (r *sealedRig) write(w record.Write) {
	check(r.t, backend.Update(r.t.Context(), r.over, w.Key.Subject, func(tx *txn.Tx) error { tx.Put(w); return nil }))
}

func (r *sealedRig) remove(records ...record.Record) {
	for _, rec := range records {
		remove := func(tx *txn.Tx) error { tx.Delete(rec.Key); return nil }
		check(r.t, backend.Update(r.t.Context(), r.over, rec.Key.Subject, remove))
	}
}

// report checks the whole log.
func (r *sealedRig) report() archive.HomeReport {
	return must(r.verify(r.t.Context(), archive.VerifyRequest{}))
}

// objectsIn returns the paths of the volumes' objects in an archive, in order.
func objectsIn(dir string) []string {
	return must(filepath.Glob(filepath.Join(dir, "audit/*/*/*/[0-9]*")))
}

// hasProblem reports whether the status has a problem of the archive that contains text.
func (k *keeping) hasProblem(text string) bool {
	return slices.ContainsFunc(k.Objects.Problems(), func(p placement.Problem) bool {
		return p.Kind == placement.KindAuditArchive && strings.Contains(fmt.Sprint(p), text)
	})
}
