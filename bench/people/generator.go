package people

import (
	"slices"
	"strings"

	"vertebra/api/fhir"
)

// Generator generates the patients of one seed. It is safe for concurrent use.
type Generator struct {
	seed      uint64
	cultures  []culture
	shares    int
	areas     []area
	streets   []string
	kinds     []string
	placeHead []string
	placeTail []string
	syllables syllables
	national  bool
	// mark and isolated are set by Marked and Isolated.
	mark     string
	isolated bool
}

// culture is an origin, ready to draw from.
type culture struct {
	origin
	families ranked
	given    [2][3]ranked // by gender, then generation
}

// Gender indices of culture.given.
const (
	male = iota
	female
)

// New returns the generator of a seed.
func New(seed uint64) *Generator {
	g := &Generator{
		seed: seed, areas: areas(), syllables: newSyllables(),
		streets: strings.Fields(streetNames), kinds: strings.Fields(streetKinds),
		placeHead: strings.Fields(composedStarts), placeTail: strings.Fields(composedEnds),
	}
	for _, o := range origins() {
		c := culture{origin: o, families: newRanked(strings.Fields(o.surnames))}
		for generation := range 3 {
			c.given[male][generation] = newRanked(strings.Fields(o.male[generation]))
			c.given[female][generation] = newRanked(strings.Fields(o.female[generation]))
		}
		g.cultures = append(g.cultures, c)
		g.shares += o.share
	}
	return g
}

// Seed returns the generator's seed.
func (g *Generator) Seed() uint64 { return g.seed }

// Person is a synthetic patient.
type Person struct {
	Number fhir.Number
	// Family, Given, Gender, BirthDate and Postcode are the searchable details.
	Family    string
	Given     []string
	Gender    string
	BirthDate string
	Postcode  string
	// Live is false if the NHS number was merged or withdrawn.
	Live bool
	// Resource is the Patient, including its version. PDS holds history and merge data in the sandbox's seed format, or
	// is nil.
	Resource []byte
	PDS      []byte
}

// AppendLine appends p as NDJSON without a newline. It uses the seed format if PDS is set, and otherwise a plain
// Patient.
func (p Person) AppendLine(dst []byte) []byte {
	if p.PDS == nil {
		return append(dst, p.Resource...)
	}
	dst = append(append(dst, `{"resource":`...), p.Resource...)
	return append(append(append(dst, `,"pds":`...), p.PDS...), '}')
}

// Person returns person i, from 0.
func (g *Generator) Person(i int) Person {
	block := newDice(g.seed, saltHousehold, uint64(i/blockPeople))
	all := seats(&block)
	var births [blockPeople]date
	if g.national {
		births = cohortBirths(i)
		all = cohortSeats(all, births)
	}
	at := all[i%blockPeople]
	home := newDice(g.seed, saltHousehold, 1<<40+uint64(i/blockPeople*blockPeople+at.household))
	h := g.household(home, slices.Contains(all[:], seat{at.household, firstChild}))
	if h.twins && at.role == secondChild {
		births[3] = births[2]
	}
	l := g.life(&h, at.role, births[i%blockPeople], newDice(g.seed, saltPerson, uint64(i)))
	if g.national {
		l.startAddressesAtBirth()
	}
	// One in a thousand is merged or withdrawn, and as many are restricted.
	switch at := l.ids.below(10000); {
	case at < 6 && i > 0:
		// The previous patient has the surviving number.
		l.merged = g.Number(i - 1)
	case at < 10:
		l.withdrawn = true
	case at < 18:
		l.security = 'R'
	case at < 20:
		l.security = 'V'
	}
	return l.person(g.Number(i), g.mark)
}

// Adult deterministically generates a living, unrestricted adult without history for an NHS number.
func (g *Generator) Adult(n fhir.Number) Person {
	key := uint64(0)
	for _, c := range []byte(n) {
		key = key*10 + uint64(c-'0')
	}
	h := g.household(newDice(g.seed, saltAdult, key), false)
	l := g.life(&h, single, date{}, newDice(g.seed, saltPerson^saltAdult, key))
	l.born.year = min(l.born.year, thisYear-20)
	l.died, l.formerName, l.formerAddress, l.security, l.merged, l.withdrawn = date{}, "", nil, 'U', "", false
	l.version, l.temporary = 1, false
	return l.person(n, g.mark)
}

// composedName puts an English surname together: Hatherley, Thornton.
func (g *Generator) composedName(d *dice) string { return d.one(g.placeHead) + d.one(g.placeTail) }

func (g *Generator) culture(d *dice) *culture {
	at := d.below(g.shares)
	for i := range g.cultures {
		if at -= g.cultures[i].share; at < 0 {
			return &g.cultures[i]
		}
	}
	return &g.cultures[0]
}

// surname picks a surname. Two thirds of English ones are composed, to model the long tail of rare names.
func (g *Generator) surname(c *culture, d *dice) string {
	if g.national {
		return g.nationalSurname(c, d)
	}
	if c.composed && d.chance(6500) {
		return g.composedName(d)
	}
	name := d.frequent(c.families)
	if c.families.names[0] == "Smith" && d.chance(150) {
		return name + "-" + g.composedName(d)
	}
	return name
}
