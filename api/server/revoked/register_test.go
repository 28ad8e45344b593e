package revoked

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"vertebra/api/framework/trust"
	"vertebra/api/framework/txn"
	"vertebra/api/server/apitest"
	"vertebra/storage/record"
)

func noon() time.Time { return time.Date(2030, 6, 1, 12, 0, 0, 0, time.UTC) }

// addAndStore runs a node that reads some revocations.
func addAndStore(t *testing.T, c *apitest.Cluster, revocations map[string]time.Time) {
	t.Helper()
	r := restarted(t, c)
	r.addRevocations(revocations, c.Time)
	r.prune(c.Time)
	if err := r.Store(t.Context(), c); err != nil {
		t.Fatal(err)
	}
}

// restarted returns the register of a node that has no files.
func restarted(t *testing.T, c *apitest.Cluster) *Register {
	t.Helper()
	r := NewRegister()
	if err := r.Load(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	return r
}

func storedRecords(t *testing.T, c *apitest.Cluster) (records []record.Record, size int, versions uint64) {
	t.Helper()
	records, err := c.ControlRecords(t.Context(), record.Revocations)
	if err != nil {
		t.Fatal(err)
	}
	for _, rec := range records {
		size, versions = size+len(rec.Body), versions+rec.Version
	}
	return records, size, versions
}

func TestNodesAgreeOnTheEarliestTimeInAnyOrder(t *testing.T) {
	for seed := range uint64(20) {
		rng, c := rand.New(rand.NewPCG(seed, 0)), &apitest.Cluster{Time: noon()}
		nodes, want := []*Register{NewRegister(), NewRegister(), NewRegister()}, map[string]time.Time{}
		for range 30 {
			read := map[string]time.Time{}
			for range rng.IntN(50) {
				name, since := fmt.Sprint(rng.IntN(600)), noon().Add(time.Duration(rng.IntN(100))*time.Hour)
				if rng.IntN(10) == 0 {
					since = trust.Always()
				}
				read[name] = since
			}
			for name, since := range read {
				if known, found := want[name]; !found || since.Before(known) {
					want[name] = since
				}
			}
			// No node hears of the others' writes, so each must merge with what is stored.
			node := nodes[rng.IntN(len(nodes))]
			node.addRevocations(read, c.Time)
			if err := node.Store(t.Context(), c); err != nil {
				t.Fatal(err)
			}
		}
		r := restarted(t, c)
		for i := range 600 {
			if name := fmt.Sprint(i); !r.Since(name).Equal(want[name]) {
				t.Fatalf("seed %d: %s is revoked from %v, want %v", seed, name, r.Since(name), want[name])
			}
		}
	}
}

func TestALargeCRLIsStoredOnceAndInBoundedSpace(t *testing.T) {
	const entries = 100_000
	c, listed := &apitest.Cluster{Time: noon()}, map[string]time.Time{}
	for i := range entries {
		listed[fmt.Sprint(i)] = noon()
	}
	addAndStore(t, c, listed)
	records, size, versions := storedRecords(t, c)
	if len(records) != 256 || size != 26*entries || versions != 256 {
		t.Errorf("%d records of %d bytes, written %d times", len(records), size, versions)
	}
	listed["one more"] = noon()
	addAndStore(t, c, listed)
	if _, _, later := storedRecords(t, c); later != versions+1 {
		t.Errorf("one more entry caused %d writes", later-versions)
	}
}

func TestHowLongRevocationsAreKept(t *testing.T) {
	c := &apitest.Cluster{Time: noon()}
	addAndStore(t, c, map[string]time.Time{"stolen": trust.Always(), "dropped": noon(), "listed": noon()})
	for years := 1; years <= keptYears+1; years++ {
		c.Time = noon().AddDate(years, 0, 0)
		addAndStore(t, c, map[string]time.Time{"listed": noon()})
		r := restarted(t, c)
		if r.Since("stolen").IsZero() || r.Since("listed").IsZero() || r.Since("dropped").IsZero() != (years > keptYears) {
			t.Errorf("after %d years: %v, %v, %v", years, r.Since("stolen"), r.Since("listed"), r.Since("dropped"))
		}
	}
}

func TestRestoreKeepsLaterRevocations(t *testing.T) {
	restored, later := &apitest.Cluster{Time: noon()}, &apitest.Cluster{Time: noon()}
	before, after := map[string]time.Time{}, map[string]time.Time{}
	for i := range 300 {
		before[fmt.Sprint("before", i)], after[fmt.Sprint("after", i)] = noon(), trust.Always()
	}
	addAndStore(t, restored, before)
	addAndStore(t, later, after)
	records, _, _ := storedRecords(t, later)
	for _, rec := range records {
		protect := func(tx *txn.Tx) error { return RecordType().Reapply(tx, rec) }
		if _, err := restored.Update(t.Context(), subject, record.RequestID{}, txn.Rule(subject, protect)); err != nil {
			t.Fatal(err)
		}
	}
	if _, size, _ := storedRecords(t, restored); size != 600*26 || restarted(t, restored).Since("after7").IsZero() {
		t.Errorf("the restored cluster has %d entries", size/26)
	}
}

// A record of any content must not stop the control group, or remove a revocation.
func FuzzPut(f *testing.F) {
	f.Add(bytes.Repeat([]byte{7}, 3*layouts[suspensions].entryBytes()+1))
	f.Fuzz(func(t *testing.T, body []byte) {
		r, of := NewRegister(), idOf("stolen")
		r.addRevocations(map[string]time.Time{"stolen": trust.Always()}, noon())
		r.Put(record.Key{Rest: caPrefix}, body)
		r.Put(record.Key{Rest: place{revocations, of[0]}.rest()}, body)
		r.Put(record.Key{Rest: place{suspensions, of[0]}.rest()}, body)
		r.Suspension("stolen")
		r.Since("other")
		if !bytes.Contains(r.bucket(place{revocations, of[0]}), of[:]) {
			t.Error("the revocation is gone")
		}
	})
}
