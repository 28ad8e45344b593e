package storage

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"vertebra/storage/record"
)

const workListField = record.FieldPharmacyList

// workListFixture moves numbered records in and out of a work list, which is ordered by number.
type workListFixture struct {
	*splitRun
	listed map[record.Subject]bool
}

func newWorkListFixture(t *testing.T, seed uint64) workListFixture {
	return workListFixture{newSplitRun(t, seed), map[record.Subject]bool{}}
}

// set adds the records from first to end-1 to the list, or removes them.
func (f workListFixture) set(first, end int, listed bool) {
	for i := first; i < end; i++ {
		key := record.Key{Subject: record.Subject(fmt.Sprintf("%05d", i)), Table: record.Prescriptions}
		f.versions[key]++
		w := record.Write{Key: key, Version: f.versions[key], Document: []byte("document"), Postings: []record.Posting{
			{Field: workListField, Value: fmt.Appendf(nil, "%v/%05d", listed, i), Covers: i%2 == 0},
		}}
		m := record.Mutation{Subject: key.Subject, Writes: []record.Write{w}}
		f.apply(record.Command{Kind: record.KindMutation, Mutation: m})
		f.listed[key.Subject] = true
		if !listed {
			delete(f.listed, key.Subject)
		}
	}
}

func (f workListFixture) view() *View {
	v, err := f.split.shard.View(f.split.shard.AppliedIndex())
	must(f.t, err)
	return v
}

// expect checks that a scan finds the first records of want, up to limit, and closes the view.
func (f workListFixture) expect(v *View, want map[record.Subject]bool, limit int) {
	f.t.Helper()
	defer v.Close()
	var got []record.Subject
	for p, err := range v.Postings(workListField, []byte("true"), nil) {
		must(f.t, err)
		if want[p.Key.Subject] || p.Document != nil {
			if got = append(got, p.Key.Subject); len(got) == limit {
				break
			}
		}
	}
	all := slices.Sorted(maps.Keys(want))
	all = slices.DeleteFunc(all, func(s record.Subject) bool { return !v.bounds.Owns(s.Slot()) })
	if all = all[:min(len(all), limit)]; !slices.Equal(got, all) {
		f.t.Fatalf("at index %d: got %v, want %v", v.at, got, all)
	}
}

// cost returns the iterator steps needed to find up to limit records.
func (f workListFixture) cost(limit int) int {
	v := f.view()
	defer v.Close()
	return v.workList(valueSpan(1, workListField, []byte("true"), nil), func(p Posting, err error) bool {
		must(f.t, err)
		if p.Document != nil {
			limit--
		}
		return limit > 0
	})
}

func TestDrainingAWorkListHasConstantCost(t *testing.T) {
	for _, collect := range []bool{false, true} {
		f := newWorkListFixture(t, 0)
		f.set(0, 600, true)
		for first := 1; first < 600; first += 20 { // record 0 stays at the front
			f.set(first, first+20, false)
			if collect {
				f.apply(record.Command{Kind: record.KindCollect, Floor: f.index})
			}
			if steps := f.cost(20); steps > 120 {
				t.Fatalf("collect=%v: %d steps after removing %d records", collect, steps, first+19)
			}
		}
		f.set(1000, 1200, true)
		if n := len(f.split.shard.gaps.load()); n > 10 {
			t.Errorf("collect=%v: appending to the list has left %d gaps", collect, n)
		}
	}
}

// Scans through old and new views, in any order, find exactly the records that were listed at their index.
func TestWorkListScansEqualTheModel(t *testing.T) {
	for seed := range uint64(4) {
		f, rng := newWorkListFixture(t, seed), rand.New(rand.NewPCG(seed, 0))
		f.set(0, 300, true)
		f.set(0, 300, false)
		var delayed []func()
		for range 400 {
			switch i, limit := rng.IntN(300), 1+rng.IntN(20); rng.IntN(7) {
			case 0:
				f.set(i, i+1, true)
			case 1:
				if listed := slices.Sorted(maps.Keys(f.listed)); len(listed) > 0 {
					_, err := fmt.Sscanf(string(listed[i%len(listed)]), "%d", &i)
					must(t, err)
					f.set(i, i+1, false)
				}
			case 2:
				v, want := f.view(), maps.Clone(f.listed)
				delayed = append(delayed, func() { f.expect(v, want, limit) })
			case 3:
				at, want := f.index, maps.Clone(f.listed)
				delayed = append(delayed, func() {
					v, err := f.split.shard.View(at)
					must(t, err)
					f.expect(v, want, limit)
				})
			case 4, 5:
				if len(delayed) > 0 {
					i %= len(delayed)
					delayed[i]()
					delayed = slices.Delete(delayed, i, i+1)
				}
			default:
				f.expect(f.view(), f.listed, limit)
			}
		}
		for _, scan := range delayed {
			scan()
		}
	}
}

// In each case records enter a range that a scan has found empty, without apply cutting them out of a cached gap.
func TestGapsDoNotHideNewPostings(t *testing.T) {
	for name, run := range map[string]func(f workListFixture){
		"during the scan": func(f workListFixture) {
			v := f.view()
			f.set(50, 51, true)
			f.expect(v, nil, 1)
		},
		"long before the scan ends": func(f workListFixture) {
			v := f.view()
			f.set(50, 51, true)
			f.set(100, 100+maxRecentPostings, false)
			f.expect(v, nil, 1)
		},
		"by a merge": func(f workListFixture) {
			f.halve(1, 2)
			f.expect(f.view(), nil, 1)
			for i := range 100 {
				if !f.split.shard.Bounds().Owns(record.Subject(fmt.Sprintf("%05d", i)).Slot()) {
					f.set(i, i+1, true)
				}
			}
			f.merge(2, 1)
			f.expect(f.view(), f.listed, 100)
			f.sortOn(1, func() {})
		},
		"by an import": func(f workListFixture) {
			f.expect(f.view(), nil, 1)
			leader := workListFixture{newSplitRun(f.t, 0), f.listed}
			leader.index = f.index
			leader.set(50, 51, true)
			snapshot := snapshotOf(f.t, leader.split.shard)
			defer snapshot.Close()
			transfer(f.t, snapshot, f.split.store)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newWorkListFixture(t, 0)
			f.set(0, 100, true)
			f.set(0, 100, false)
			run(f)
			f.expect(f.view(), f.listed, 100)
		})
	}
}

func TestPostingGapsEvictTheCheapest(t *testing.T) {
	var c postingGaps
	for i := range maxPostingGaps + 10 {
		c.add(gap{low: fmt.Appendf(nil, "%05da", i), high: fmt.Appendf(nil, "%05db", i), cost: 100 + i}, 0)
	}
	if l := c.load(); len(l) != maxPostingGaps || l[0].cost != 110 {
		t.Errorf("%d gaps, the cheapest with cost %d", len(l), l[0].cost)
	}
}
