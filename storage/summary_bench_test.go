package storage

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// benchSummary returns a realistic summary of about size bytes: many small resources with unique IDs and a small
// vocabulary. At 33 KB it compresses to a sixth, as the public examples do.
func benchSummary(r *rand.Rand, size int) []byte {
	id := func() string {
		return fmt.Sprintf("%08X-%04X-%04X-%04X-%012X", r.Uint32(), r.Uint32()>>16, r.Uint32()>>16, r.Uint32()>>16, r.Uint64()>>16)
	}
	body := append(make([]byte, 0, size+1024), `{"resourceType":"Bundle","type":"searchset","entry":[`...)
	for practitioner := id(); len(body) < size; {
		condition, encounter := id(), id()
		body = fmt.Appendf(body, `{"fullUrl":"https://api.service.nhs.uk/summary-care-record/FHIR/R4/Condition/%s","resource":{"resourceType":"Condition","id":"%[1]s",`+
			`"meta":{"lastUpdated":"%d-0%d-1%dT10:00:00+00:00"},"identifier":[{"value":"%[1]s"}],"clinicalStatus":{"coding":[{"system":`+
			`"http://hl7.org/fhir/ValueSet/condition-clinical","code":"active","display":"Active"}]},"code":{"coding":[{"system":"http://snomed.info/sct",`+
			`"code":"%[5]d","display":"Finding %[5]d of the body"}]},"subject":{"reference":"Patient/%[6]s"},"encounter":{"reference":"Encounter/%[7]s"},`+
			`"asserter":{"reference":"PractitionerRole/%[6]s"}}},{"fullUrl":"https://api.service.nhs.uk/summary-care-record/FHIR/R4/Encounter/%[7]s",`+
			`"resource":{"resourceType":"Encounter","id":"%[7]s","status":"finished","participant":[{"individual":{"reference":"PractitionerRole/%[6]s"}}]}},`,
			condition, 1980+r.IntN(45), 1+r.IntN(9), r.IntN(10), 100000000+r.IntN(2000)*7919, practitioner, encounter)
	}
	return append(body[:len(body)-1], `]}`...)
}

// separating keeps values of at least size bytes out of the tables, in files that
// compactions do not copy.
func separating(size int) func(*pebble.Options) {
	return func(p *pebble.Options) {
		p.Experimental.ValueSeparationPolicy = func() pebble.ValueSeparationPolicy {
			return pebble.ValueSeparationPolicy{
				Enabled: true, MinimumSize: size, MaxBlobReferenceDepth: 10, RewriteMinimumAge: time.Minute, TargetGarbageRatio: 0.3,
			}
		}
	}
}

// BenchmarkSummaries compares storage with and without value separation, using one 33 KB summary per nine 2.5 KB
// patients. A fifth of each are then replaced and the old versions deleted. Patient updates drive the compactions,
// which also rewrite any summaries in the same sstables.
func BenchmarkSummaries(b *testing.B) {
	const summaries, size = 2000, 33 << 10
	for _, bench := range []struct {
		name string
		set  func(*pebble.Options)
	}{{"tables", func(*pebble.Options) {}}, {"separated", separating(8 << 10)}} {
		b.Run(bench.name, func(b *testing.B) {
			db := openSummaries(b, bench.set)
			defer db.Close()
			r := rand.New(rand.NewPCG(3, 1))
			logical := 0
			for i := range summaries {
				logical += putSummaries(b, db, r, i, 1, size)
			}
			for i := 0; i < summaries; i += 5 {
				logical += putSummaries(b, db, r, i, 2, size)
				dropSummaries(b, db, i, 1)
			}
			if err := db.Flush(); err != nil {
				b.Fatal(err)
			}
			awaitCompactions(b, db)
			b.ReportAllocs()
			for b.Loop() {
				i := r.IntN(summaries)
				_, closer, err := db.Get(summaryKey(i, 1+uint64(b2i(i%5 == 0))))
				if err != nil {
					b.Fatal(err)
				}
				closer.Close()
			}
			m := db.Metrics()
			b.ReportMetric(float64(m.DiskSpaceUsage())/summaries, "disk-B/summary")
			b.ReportMetric(float64(written(m))/float64(logical), "written-B/B")
		})
	}
}

func b2i(is bool) int {
	if is {
		return 1
	}
	return 0
}

// openSummaries opens a state store with a cache that a tenth of the values fit into.
func openSummaries(b *testing.B, set func(*pebble.Options)) *pebble.DB {
	b.Helper()
	cache := pebble.NewCache(8 << 20)
	defer cache.Unref()
	o := Options{FS: NewMemFS()}
	p := stateOptions(o, cache)
	p.MemTableSize = 4 << 20 // small, to cause the compactions of 100 times the data
	set(p)
	db, err := pebble.Open("state", p)
	if err != nil {
		b.Fatal(err)
	}
	return db
}

func summaryKey(i int, index uint64) []byte {
	return appendVersion(appendRecord(nil, record.Key{Subject: benchSubject(i * 10), Table: record.Summaries}), index)
}

func putSummaries(b *testing.B, db *pebble.DB, r *rand.Rand, i int, index uint64, size int) (logical int) {
	b.Helper()
	batch := db.NewBatch()
	set := func(key, value []byte) {
		logical += len(key) + len(value)
		if err := batch.Set(key, value, nil); err != nil {
			b.Fatal(err)
		}
	}
	set(summaryKey(i, index), benchSummary(r, size))
	for person := range 9 {
		m := benchMutation(i*10+person, 0, index).Mutation
		set(appendVersion(appendRecord(nil, m.Writes[0].Key), index), m.Writes[0].Body)
	}
	if err := batch.Commit(pebble.NoSync); err != nil {
		b.Fatal(err)
	}
	return logical
}

func dropSummaries(b *testing.B, db *pebble.DB, i int, index uint64) {
	b.Helper()
	batch := db.NewBatch()
	keys := [][]byte{summaryKey(i, index)}
	for person := range 9 {
		keys = append(keys, appendVersion(appendRecord(nil, benchMutation(i*10+person, 0, index).Mutation.Writes[0].Key), index))
	}
	for _, key := range keys {
		if err := batch.Delete(key, nil); err != nil {
			b.Fatal(err)
		}
	}
	if err := batch.Commit(pebble.NoSync); err != nil {
		b.Fatal(err)
	}
}

// awaitCompactions waits until no compaction runs and none is due.
func awaitCompactions(b *testing.B, db *pebble.DB) {
	b.Helper()
	for idle := 0; idle < 20; idle++ {
		if m := db.Metrics(); m.Compact.NumInProgress > 0 {
			idle = 0
		}
		<-time.After(20 * time.Millisecond)
	}
}

// written returns the bytes written by flushes and compactions, including blob files.
func written(m *pebble.Metrics) (bytes uint64) {
	for _, l := range m.Levels {
		bytes += l.TableBytesFlushed + l.TableBytesCompacted + l.BlobBytesFlushed + l.BlobBytesCompacted
	}
	return bytes
}
