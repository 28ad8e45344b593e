package summaries_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/api/services/summaries"
	"vertebra/storage/record"
)

// document is a summary in a model.
type document struct {
	number int
	made   time.Time
	// predecessor is the number of the summary that it names, or 0. byComposition selects the identifier that it uses.
	predecessor   int
	byComposition bool
}

func bundleID(number int) string      { return fmt.Sprintf("00000000-0000-4000-8000-B%011d", number) }
func compositionID(number int) string { return fmt.Sprintf("00000000-0000-4000-8000-c%011d", number) }

// parse returns d as an upload for an NHS number. The offset of its timestamp varies, so that texts do not sort by time.
func (d document) parse(t *testing.T, patient string) summaries.Upload {
	t.Helper()
	zone := time.FixedZone("", (d.number%3-1)*3600)
	body := with(t, summary(patient, bundleID(d.number)), "timestamp", d.made.In(zone).Format(time.RFC3339))
	body = with(t, body, compositionPath+"identifier.value", compositionID(d.number))
	if d.predecessor != 0 {
		target := bundleID(d.predecessor)
		if d.byComposition {
			target = compositionID(d.predecessor)
		}
		type m = map[string]any
		body = with(t, body, compositionPath+"relatesTo", []m{{"code": "replaces", "targetIdentifier": m{"value": target}}})
	}
	u, err := summaries.ParseUpload([]byte(body))
	if err != nil {
		t.Fatal(textOf(err))
	}
	return u
}

// firstArrival is the time of a fakeShard's first write.
var firstArrival = time.Date(2026, 12, 23, 12, 0, 1, 0, time.UTC)

// deliver uploads or loads a summary, and checks the status, which does not depend on the order.
func (c *fakeShard) deliver(t *testing.T, u summaries.Upload, load, again bool) {
	t.Helper()
	send, wantStatus, wantDuplicate := c.load, 201, again && !load
	if !load {
		send = func(u summaries.Upload) (written, error) { return c.store(u, record.RequestID{}) }
	} else if again {
		wantStatus = 200
	}
	w, err := send(u)
	if strings.Contains(textOf(err), "PSIS-30134") != wantDuplicate || !wantDuplicate && w.Answer.Status != wantStatus {
		t.Fatalf("load %t, again %t: status %d, %s", load, again, w.Answer.Status, textOf(err))
	}
	if !again {
		c.must(t, c.make(w, err))
	}
}

// current returns the identifier of the current summary, after checking that it can be read.
func (c *fakeShard) current(t *testing.T) string {
	t.Helper()
	id := at(c.find(t, ann), "entry.0.resource.masterIdentifier.value")
	if got := at(c.get(t, ann, id), "identifier.value"); got != id {
		t.Fatalf("the current summary is %s, but reading it returns %q", id, got)
	}
	return id
}

// randomHistory returns summaries that are each written later than the one before, by a clock that may be in the hours
// of a clock change. Most name the previous one, and the others an earlier one or none.
func randomHistory(rng *rand.Rand) []document {
	starts := []time.Time{
		time.Date(2026, 3, 29, 0, 30, 0, 0, time.UTC), time.Date(2026, 10, 25, 0, 30, 0, 0, time.UTC),
		time.Date(2026, 6, 14, 22, 30, 0, 0, time.UTC), time.Date(2024, 2, 28, 23, 30, 0, 0, time.UTC),
	}
	made := starts[rng.IntN(len(starts))]
	history := make([]document, 2+rng.IntN(5))
	for i := range history {
		made = made.Add(time.Duration(1+rng.IntN(3000)) * time.Second)
		history[i] = document{number: i + 1, made: made, predecessor: i, byComposition: rng.IntN(2) == 0}
		if rng.IntN(4) == 0 {
			history[i].predecessor = rng.IntN(i + 1)
		}
	}
	return history
}

// Whatever the order of uploads, loads and retries, the current summary is the latest of those that have arrived.
func TestEveryOrderOfArrivalEndsInTheNewestSummary(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		history, c := randomHistory(rng), newFakeShard(ann)
		arrivals := rng.Perm(len(history))
		for range rng.IntN(4) {
			arrivals = slices.Insert(arrivals, rng.IntN(len(arrivals)+1), rng.IntN(len(history)))
		}
		for step, i := range arrivals {
			c.deliver(t, history[i].parse(t, ann), rng.IntN(3) == 0, slices.Contains(arrivals[:step], i))
			if got, want := c.current(t), bundleID(slices.Max(arrivals[:step+1])+1); got != want {
				t.Fatalf("seed %d: after %v the current summary is %s, want %s", seed, arrivals[:step+1], got, want)
			}
		}
	}
}

// orderModel is the documented rule for the current summary.
type orderModel struct {
	arrived []document
	current document
	// counts is the timestamp of the current summary, but no later than its arrival.
	counts time.Time
}

func (m *orderModel) arrive(d document, now time.Time) {
	replaced := slices.ContainsFunc(m.arrived, func(other document) bool {
		return other.predecessor == d.number && other.made.After(d.made)
	})
	m.arrived = append(m.arrived, d)
	if replaced || d.made.Before(m.counts) && d.predecessor != m.current.number {
		return
	}
	m.current, m.counts = d, d.made
	if now.Before(d.made) {
		m.counts = now
	}
}

// withWrongClocks gives the summaries timestamps around their arrival, some of them equal, slow or fast.
func withWrongClocks(rng *rand.Rand, history []document) []document {
	for i := range history {
		offsets := []time.Duration{0, 0, -time.Second, -48 * time.Hour, -time.Hour, time.Hour}
		history[i].made = firstArrival.Add(time.Duration(i-3)*time.Second + offsets[rng.IntN(len(offsets))])
	}
	return history
}

func TestWrongClocksFollowTheModel(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 2))
		history, c := withWrongClocks(rng, randomHistory(rng)), newFakeShard(ann)
		var model orderModel
		for step, i := range rng.Perm(len(history)) {
			u := history[i].parse(t, ann)
			c.deliver(t, u, rng.IntN(3) == 0, false)
			c.deliver(t, u, rng.IntN(2) == 0, true)
			model.arrive(history[i], firstArrival.Add(time.Duration(step)*time.Second))
			if got, want := c.current(t), bundleID(model.current.number); got != want {
				t.Fatalf("seed %d: after %+v the current summary is %s, want %s", seed, model.arrived, got, want)
			}
		}
	}
}

// storeUnordered makes a summary the current one whatever its timestamp is, as an earlier release did.
func (c *fakeShard) storeUnordered(t *testing.T, u summaries.Upload) {
	t.Helper()
	w, err := newFakeShard(ann).store(u, record.RequestID{})
	c.must(t, err)
	for i, write := range w.Mutation.Writes {
		w.Mutation.Writes[i].Version = c.Records[write.Key].Version + 1
	}
	w.Mutation.Reads = nil
	c.must(t, c.apply(w.Mutation))
}

// repair runs Repair, and reports whether it wrote anything.
func (c *fakeShard) repair(t *testing.T) bool {
	t.Helper()
	m, err := txn.Run(c, ann, summaries.Repair)
	c.must(t, err)
	if !m.IsZero() {
		c.must(t, c.apply(m))
	}
	return !m.IsZero()
}

func TestRepairRestoresTheNewestSummary(t *testing.T) {
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 3))
		history, c := randomHistory(rng), newFakeShard(ann)
		for _, i := range rng.Perm(len(history)) {
			c.storeUnordered(t, history[i].parse(t, ann))
		}
		c.Collect()
		want := bundleID(len(history))
		wrong := c.current(t) != want
		if changed := c.repair(t); changed != wrong || c.current(t) != want {
			t.Fatalf("seed %d: wrong %t, changed %t, and the current summary is %s", seed, wrong, changed, c.current(t))
		}
		if c.repair(t) || at(c.find(t, ann), "entry.1.resource.id") != "P1" {
			t.Fatalf("seed %d: a second repair wrote, or the Patient is lost: %s", seed, c.find(t, ann))
		}
	}
}

func TestRepairLeavesCorrectRecordsAlone(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 4))
		history, c := withWrongClocks(rng, randomHistory(rng)), newFakeShard(ann)
		for _, i := range rng.Perm(len(history)) {
			c.deliver(t, history[i].parse(t, ann), rng.IntN(3) == 0, false)
		}
		if c.repair(t) {
			t.Fatalf("seed %d: Repair changed the current summary to %s", seed, c.current(t))
		}
	}
}

// The patient's current summary can be under another of their NHS numbers than an upload.
func TestLateSummaryUnderAMergedNumber(t *testing.T) {
	hoursAgo := func(n time.Duration) time.Time { return firstArrival.Add(-n * time.Hour) }
	for name, c := range map[string]struct {
		upload document
		want   int
	}{
		"newer":                                 {document{number: 3, made: hoursAgo(1)}, 3},
		"older":                                 {document{number: 3, made: hoursAgo(3)}, 2},
		"older, and names its number's summary": {document{number: 3, made: hoursAgo(3), predecessor: 1}, 2},
		"oldest, but names the current summary": {document{number: 3, made: hoursAgo(9), predecessor: 2}, 3},
	} {
		shard := newFakeShard(ann, bob)
		shard.deliver(t, document{number: 1, made: hoursAgo(4)}.parse(t, ann), false, false)
		shard.deliver(t, document{number: 2, made: hoursAgo(2)}.parse(t, bob), false, false)
		var others summaries.OtherNumbers
		shard.must(t, others.Add(shard, bob))
		u := c.upload.parse(t, ann)
		shard.must(t, shard.make(shard.run(ann, func(tx *txn.Tx) (fhir.Response, error) {
			return summaries.Store(tx, u, others, record.RequestID{})
		})))
		newest, err := summaries.ReadLatest(shard, ann)
		shard.must(t, err)
		other, err := summaries.ReadLatest(shard, bob)
		shard.must(t, err)
		if other.Newer(newest) {
			newest = other
		}
		if newest.Current != bundleID(c.want) {
			t.Errorf("%s: the current summary is %s, want %s", name, newest.Current, bundleID(c.want))
		}
	}
}
