package history

import (
	"crypto/rsa"
	"encoding/binary"
	"iter"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/gjson"

	"vertebra/bench/people"
	"vertebra/bench/prescribing"
)

const (
	day  = 24 * time.Hour
	year = 365 * day
	// period is the unit in which events are drawn.
	period = 28 * day
	// pharmacies is about the number of community pharmacies in England.
	pharmacies = 10_000
)

// The independent random streams of a seed.
const (
	streamUse uint64 = iota
	streamPatient
	streamSite
	streamPrescriptions
	streamSummaries
	streamEntries
	streamPointers
	streamVersions
	streamAccesses
)

// tiers is the distribution of use. Its mean is about 8 prescriptions a year, as in England.
var tiers = [...]struct {
	// share is per 10,000 patients, and prescriptions per ten years.
	share, prescriptions int
}{{3800, 3}, {2500, 20}, {1700, 80}, {1200, 150}, {600, 320}, {170, 800}, {28, 2000}, {2, 6000}}

// Span is the time from From until just before Until.
type Span struct{ From, Until time.Time }

// Years returns the span of n years that ends at until.
func Years(n int, until time.Time) Span { return Span{until.AddDate(-n, 0, 0), until} }

// Generator generates the history of one seed's patients. It is safe for concurrent use.
type Generator struct {
	people *people.Generator
	key    func() *rsa.PrivateKey
}

// New returns the generator for the patients of g.
func New(g *people.Generator) *Generator {
	return &Generator{g, sync.OnceValue(func() *rsa.PrivateKey { return prescribing.SeededKey(g.Seed()) })}
}

// rng returns the random source for one position in a stream.
func (g *Generator) rng(stream, owner, position uint64) *rand.Rand {
	b := make([]byte, 0, 32)
	for _, v := range [...]uint64{g.people.Seed(), stream, owner, position} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return rand.New(rand.NewPCG(xxhash.Sum64(b), xxhash.Sum64(b[1:])))
}

// use returns how many prescriptions patient i has in ten years. Other events are in proportion.
func (g *Generator) use(i int) int {
	draw, tier := g.rng(streamUse, uint64(i), 0).IntN(10_000), 0
	for ; draw >= tiers[tier].share; tier++ {
		draw -= tiers[tier].share
	}
	return tiers[tier].prescriptions
}

// Patient generates one patient's history. It is not safe for concurrent use.
type Patient struct {
	generator *Generator
	index     uint64
	person    people.Person
	address   address
	// life is the time in which the patient has events. It is empty for a merged or withdrawn NHS number.
	life               Span
	dead               bool
	use                int
	practice, pharmacy *site
	regular            []medicine
	signers            map[*worker]*prescribing.Signer
}

// Patient returns patient i, from 0.
func (g *Generator) Patient(i int) *Patient {
	rng, person := g.rng(streamPatient, uint64(i), 0), g.people.Person(i)
	practice := gjson.GetBytes(person.Resource, "generalPractitioner.0.identifier.value").Str
	if practice == "" {
		practice = "Y" + digits(rng, 5)
	}
	p := &Patient{
		generator: g, index: uint64(i), person: person, address: addressOf(person), use: g.use(i),
		practice: g.practice(practice), pharmacy: g.pharmacy(int(xxhash.Sum64String(practice)%pharmacies) + rng.IntN(3)),
		signers: map[*worker]*prescribing.Signer{},
	}
	p.life, p.dead = lifeOf(person)
	for count := 1 + rng.IntN(3) + min(p.use/60, 9); len(p.regular) < count; {
		if m := common(rng, regularMedicines[:]); !slices.Contains(p.regular, m) {
			p.regular = append(p.regular, m)
		}
	}
	return p
}

func lifeOf(person people.Person) (life Span, dead bool) {
	life.From, _ = time.Parse(time.DateOnly, person.BirthDate) // package people writes full dates
	died, err := time.Parse(time.RFC3339, gjson.GetBytes(person.Resource, "deceasedDateTime").Str)
	switch {
	case !person.Live:
		life.Until = life.From
	case err == nil:
		life.Until = died
	default:
		life.Until = life.From.AddDate(200, 0, 0)
	}
	return life, err == nil
}

func (s Span) contains(t time.Time) bool { return !t.Before(s.From) && t.Before(s.Until) }

// events yields the times of a kind of event in order, each with a random source of its own. rate is per ten years.
func (p *Patient) events(stream uint64, rate int, span Span) iter.Seq2[time.Time, *rand.Rand] {
	const periodsInDecade, seconds = int(10 * year / period), int64(period / time.Second)
	return func(yield func(time.Time, *rand.Rand) bool) {
		for n := span.From.Unix() / seconds; n*seconds < span.Until.Unix(); n++ {
			rng := p.generator.rng(stream, p.index, uint64(n))
			times := make([]time.Time, (rate+rng.IntN(periodsInDecade))/periodsInDecade)
			for i := range times {
				times[i] = workingTime(rng, time.Unix(n*seconds, 0).UTC().AddDate(0, 0, rng.IntN(int(period/day))))
			}
			slices.SortFunc(times, time.Time.Compare)
			for _, at := range times {
				own := rand.New(rand.NewPCG(rng.Uint64(), rng.Uint64()))
				if span.contains(at) && p.life.contains(at) && !yield(at, own) {
					return
				}
			}
		}
	}
}

// workingTime returns a time between 08:00 and 18:00 on the day that starts at midnight.
func workingTime(rng *rand.Rand, midnight time.Time) time.Time {
	return midnight.Add(8*time.Hour + between(rng, 0, 10*time.Hour))
}

// between returns a whole number of milliseconds from low up to high.
func between(rng *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(rng.Int64N((high-low).Milliseconds()))*time.Millisecond
}
