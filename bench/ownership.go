package bench

import (
	"context"
	"sync/atomic"

	"github.com/tidwall/gjson"

	"vertebra/bench/people"
)

// Patients form blocks of blockSize consecutive indexes. The blocks are dealt to the generators, and each generator's
// blocks to its clients. A position in the block has one use, so no two clients' writes can conflict: a death, for
// example, cancels no prescription or booking.
const (
	forUpdates   = iota // and deaths; searches avoid these patients
	forReferrals        // and bookings
	forPrescriptions
	forVaccinations
	blockSize
)

// partition selects the numbers that equal index modulo count.
type partition struct{ index, count int }

// near returns the partition's number that is near n and below limit, which must be at least s.count.
func (s partition) near(n, limit int) int {
	n = min(n, limit-1)
	if n += s.index - n%s.count; n >= limit {
		n -= s.count
	}
	return n
}

// partition returns the blocks of this generator.
func (s LoadSettings) partition() partition { return partition{s.Generator, max(s.Generators, 1)} }

// ownedIndex returns the index of a patient that only this client may use for a purpose. Prescriptions and
// vaccinations do not conflict, so a generator's clients share those patients.
func (m *loadClient) ownedIndex(purpose int) int {
	s := &m.load.settings
	blocks, place := s.partition(), m.place()
	switch purpose {
	case forUpdates, forReferrals:
		blocks = partition{blocks.index + blocks.count*m.number, blocks.count * s.Clients}
	case forPrescriptions:
		place = m.rng.IntN(s.People) // a popular patient would otherwise collect thousands
	}
	return blocks.near(place/blockSize, s.People/blockSize)*blockSize + purpose
}

// ownedPatient picks a living patient whose records this client may change for a purpose.
func (m *loadClient) ownedPatient(ctx context.Context, purpose int) (people.Person, error) {
	for range maxDraws {
		place := m.ownedIndex(purpose)
		if p := m.load.people.person(place); isUnrestricted(p) && !isDeceased(p) {
			return p, m.confirm(ctx, place, string(p.Number))
		}
	}
	return people.Person{}, errNoSuitablePatient
}

// confirm checks, once in a run, that a prepared patient has not since been replaced or merged into another.
func (m *loadClient) confirm(ctx context.Context, place int, number string) error {
	if m.load.settings.Profile == nil || m.load.confirmed.has(place) {
		return nil
	}
	_, err := m.lookUp(ctx, number)
	if err == nil {
		m.load.confirmed.add(place)
	}
	return err
}

// lookupError means that the read before a write failed. The write is not sent, and counts as failed.
type lookupError struct{ fault string }

// Error implements error.
func (e *lookupError) Error() string { return "bench: " + e.fault }

// lookUp reads a patient's version and gender linearizably, and checks that the record is the benchmark's own. It is
// not timed. Its error is a *lookupError.
func (m *loadClient) lookUp(ctx context.Context, number string) (patientState, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	responses, err := m.httpClient().read(ctx, readRequest{numbers: []string{number}, linearizable: true})
	if err != nil {
		return patientState{}, &lookupError{faultOf(err)}
	}
	resp := responses[0]
	if resp.fault != "" {
		return patientState{}, &lookupError{resp.fault}
	}
	mark := gjson.GetBytes(resp.body, `identifier.#(system=="`+people.MarkSystem+`").value`).Str
	if gjson.GetBytes(resp.body, "id").Str != number || mark != m.load.people.generator.Mark() {
		return patientState{}, &lookupError{faultForeign}
	}
	return patientState{resp.version, gjson.GetBytes(resp.body, "gender").Str}, nil
}

// nextLoaded returns the index of a patient that is not loaded yet, and that no other generator loads. Each run starts
// at its own offset, because reloading the patients of an earlier run would write nothing.
func (c *LoadGenerator) nextLoaded() int {
	s := c.settings.partition()
	others := uint64(max((people.MaxPeople-c.people.count)/s.count, 1))
	return c.people.count + int((c.settings.Nonce%others+c.loaded.Add(1))%others)*s.count + s.index
}

// indexSet is a set of patient indexes, with a bit for each. It is safe for concurrent use.
type indexSet []atomic.Uint64

func newIndexSet(size int) indexSet { return make(indexSet, size/64+1) }

func (s indexSet) has(i int) bool { return s[i/64].Load()>>(i%64)&1 != 0 }

func (s indexSet) add(i int) { s[i/64].Or(1 << (i % 64)) }
