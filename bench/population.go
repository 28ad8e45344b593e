package bench

import (
	"errors"
	"hash/fnv"
	"math/rand/v2"
	"net/url"
	"slices"

	"github.com/tidwall/gjson"

	"vertebra/bench/people"
)

// maxDraws limits the attempts to find a suitable patient. About 99.8% of patients suit a read, and two thirds suit the
// most selective trace.
const maxDraws = 1000

var errNoSuitablePatient = errors.New("bench: no patient suits the workload: use more patients")

// population is an immutable partition of the first count patients of a seed: those whose index modulo parts is part.
type population struct {
	generator   *people.Generator
	count       int
	part, parts int
	// bare is the number of trailing patients that have only a Patient record.
	bare int
	// If set, listed replaces the generated patients.
	listed []people.Person
	// skipped holds the sorted indexes whose NHS numbers belong to other records.
	skipped []int
}

func newPopulation(s Settings) population {
	p := population{generator: s.Generator(), count: s.Patients, parts: 1}
	if s.Profile != nil {
		p.skipped, p.bare = s.Profile.Skipped, max(min(s.Patients, s.Profile.Imported)-s.Profile.People, 0)
	}
	return p
}

// person returns patient i. A skipped patient is not live, so no workload chooses them.
func (p population) person(i int) people.Person {
	if p.listed != nil {
		return p.listed[i]
	}
	if _, skipped := slices.BinarySearch(p.skipped, i); skipped {
		return people.Person{}
	}
	return p.generator.Person(i)
}

// withRecords returns the subset of patients with pointers and other prepared records.
func (p population) withRecords() population {
	p.count, p.bare = p.count-p.bare, 0
	return p
}

// of returns one of several disjoint partitions.
func (p population) of(part, parts int) population {
	p.part, p.parts = part, parts
	return p
}

func (p population) size() int { return (p.count - p.part + p.parts - 1) / p.parts }

// any picks a live, unrestricted patient.
func (p population) any(random *rand.Rand) (people.Person, error) {
	_, person, err := p.draw(func() int { return random.IntN(p.size())*p.parts + p.part })
	return person, err
}

// draw returns the first live, unrestricted patient among the indexes that next yields.
func (p population) draw(next func() int) (place int, person people.Person, err error) {
	for range maxDraws {
		place = next()
		// A restricted person is not found by postcode, and cannot be changed.
		if person = p.person(place); isUnrestricted(person) {
			return place, person, nil
		}
	}
	return 0, person, errNoSuitablePatient
}

func isUnrestricted(p people.Person) bool {
	return p.Live && gjson.GetBytes(p.Resource, "meta.security.0.code").Str == "U"
}

func isDeceased(p people.Person) bool { return gjson.GetBytes(p.Resource, "deceasedDateTime").Exists() }

// readRequest is a read of patients by NHS number or, if query is set, a search that must find numbers[0].
type readRequest struct {
	numbers []string
	query   url.Values
	// If set, record is requested instead of the Patient.
	record *recordRequest
	// linearizable overrides Target.MaxAge in a read over HTTP.
	linearizable bool
}

// randomOf returns a client's random source. Each workload has its own, so its requests do not depend on which other
// workloads run.
func randomOf(seed uint64, workload string, client int) *rand.Rand {
	h := fnv.New64a()
	h.Write([]byte(workload))
	return rand.New(rand.NewPCG(seed, h.Sum64()+uint64(client)))
}
