package history

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/gjson"

	"vertebra/api/load"
	"vertebra/bench/people"
)

const (
	// accessesPerYear is the mean number of accesses to a patient's records.
	accessesPerYear = 70
	// lineAccesses is the mean number of accesses in a line, if the population has that many in a period.
	lineAccesses = 1000
)

// operations lists what an access does, most frequent first.
var operations = [...]struct {
	service, name string
	changes       bool
}{
	{"demographics", "ReadPatient", false}, {"prescriptions", "ProcessMessage", true},
	{"demographics", "SearchPatients", false}, {"prescriptions", "ReleasePrescriptions", true},
	{"prescriptions", "SendClaim", true}, {"summaries", "UploadSummary", true}, {"summaries", "GetSummary", false},
	{"demographics", "PatchPatient", true},
}

// Accesses yields the invented accesses to the patients from first to just before end, in order of time. Each line
// covers a slice of time, and its ID depends only on that slice and on the patients.
func (g *Generator) Accesses(first, end int, span Span) iter.Seq[[]byte] {
	const periodsInYear = int64(year / period)
	inPeriod := int64(end-first) * accessesPerYear / periodsInYear
	slices := inPeriod/lineAccesses + 1
	width := period.Milliseconds() / slices
	population := fmt.Sprintf("%d-%s-%d-%d", g.people.Seed(), g.people.Mark(), first, end)
	return func(yield func([]byte) bool) {
		for n := span.From.UnixMilli() / width; first < end && n*width < span.Until.UnixMilli(); n++ {
			rng, count := g.rng(streamAccesses, xxhash.Sum64String(population), uint64(n)), inPeriod/slices
			var accesses list
			for k := range count {
				at := time.UnixMilli(n*width + (k*width+rng.Int64N(width))/count).UTC()
				person := g.people.Person(g.drawPatient(rng, first, end))
				access := g.access(rng, person, at)
				if life, _ := lifeOf(person); span.contains(at) && life.contains(at) {
					accesses = append(accesses, access)
				}
			}
			line := object{"resourceType", load.AccessHistory, "id", fmt.Sprintf("%s-%d", population, n),
				"accesses", accesses}
			if len(accesses) > 0 && !yield(line.append(nil, false)) {
				return
			}
		}
	}
}

// drawPatient picks a patient, favouring heavy users: it keeps each of a few candidates in proportion to their weight.
func (g *Generator) drawPatient(rng *rand.Rand, first, end int) (patient int) {
	const candidates, baseWeight = 12, 12
	total := 0
	for range candidates {
		i := first + rng.IntN(end-first)
		weight := baseWeight + g.use(i)
		if total += weight; rng.IntN(total) < weight {
			patient = i
		}
	}
	return patient
}

// access returns an access by a worker of the patient's practice.
func (g *Generator) access(rng *rand.Rand, person people.Person, at time.Time) object {
	ods := gjson.GetBytes(person.Resource, "generalPractitioner.0.identifier.value").Str
	staff := g.rng(streamSite, xxhash.Sum64String(ods), uint64(1+rng.IntN(4*staffSize)))
	by, operation := suppliers[xxhash.Sum64String(ods)%uint64(len(suppliers))], common(rng, operations[:])
	return object{
		"at", at.Format(time.RFC3339Nano), "nhsNumber", string(person.Number),
		"application", by.software, "user", digits(staff, 12), "role", digits(staff, 12), "organisation", ods,
		"service", operation.service, "operation", operation.name, "changes", when(operation.changes, true),
		"request", by.uuid(rng),
	}
}
