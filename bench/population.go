package bench

import (
	"errors"
	"hash/fnv"
	"math/rand/v2"
	"net/url"

	"github.com/tidwall/gjson"

	"vertebra/bench/people"
)

// maxDraws limits the attempts to find a suitable patient. About 99.8% of patients suit a read, and two thirds suit the
// most selective trace.
const maxDraws = 1000

var errNoSuitablePatient = errors.New("bench: nobody among the people suits the workload; there have to be more")

// population is an immutable partition of the first count patients of a seed: those whose index modulo parts is part.
type population struct {
	generator   *people.Generator
	count       int
	part, parts int
	// If set, listed replaces the generated patients.
	listed []people.Person
}

func newPopulation(s Settings) population {
	return population{generator: s.Generator(), count: s.Patients, parts: 1}
}

func (p population) person(i int) people.Person {
	if p.listed != nil {
		return p.listed[i]
	}
	return p.generator.Person(i)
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
		if person = p.person(place); person.Live && gjson.GetBytes(person.Resource, "meta.security.0.code").Str == "U" {
			return place, person, nil
		}
	}
	return 0, person, errNoSuitablePatient
}

// readRequest is a read of patients by NHS number or, if query is set, a search that must find numbers[0].
type readRequest struct {
	numbers []string
	query   url.Values
	// If set, record is requested instead of the Patient.
	record *recordRequest
}

// randomOf returns a client's random source. Each workload has its own, so its requests do not depend on which other
// workloads run.
func randomOf(seed uint64, workload string, client int) *rand.Rand {
	h := fnv.New64a()
	h.Write([]byte(workload))
	return rand.New(rand.NewPCG(seed, h.Sum64()+uint64(client)))
}
