package people

import (
	"cmp"
	"strings"
	"time"
)

// PerBirthDate is the number of people who share a birth date in a population of [MaxPeople].
const PerBirthDate = 2500

// WithNationalDensity returns a generator whose patients are a slice of a nation if on is true: about [PerBirthDate] of
// them share each birth date, and family names have a long tail of rare ones. NHS numbers are unaffected.
//
// Every 10,000 consecutive patients form a cohort with four birth dates: two for parents, and two a generation later.
// The next cohort takes the following days. So the density is the same at every size from 10,000, and relatives share
// a birth date only if they are twins.
func (g *Generator) WithNationalDensity(on bool) *Generator {
	changed := *g
	changed.national = on
	return &changed
}

// cohortBirths returns the birth date for each seat in the block of patient i. No two cohorts share a date. They fill
// the two younger of four generations first, and then the two older ones.
func cohortBirths(i int) (births [blockPeople]date) {
	const (
		cohorts        = MaxPeople / PerBirthDate / blockPeople
		generationDays = cohorts // nearly 25 years
		gapDays        = 750     // between partners and between siblings; twice this divides generationDays
	)
	cohort := i / (PerBirthDate * blockPeople) % cohorts
	parents := 2 * generationDays
	if cohort >= cohorts/2 {
		parents, cohort = 0, cohort-cohorts/2
	}
	first := parents + cohort/gapDays*2*gapDays + cohort%gapDays
	for k, offset := range [...]int{0, gapDays, generationDays, generationDays + gapDays} {
		year, month, day := time.Date(1926, time.June, 1+first+offset, 0, 0, 0, 0, time.UTC).Date()
		births[k] = date{year, int(month), day}
	}
	return births
}

// cohortSeats adapts a block's households to its birth dates. A child is a generation younger than the parents, and
// only adults have homes of their own.
func cohortSeats(all [blockPeople]seat, births [blockPeople]date) [blockPeople]seat {
	switch {
	case births[blockPeople-1].year > thisYear-19:
		return [...]seat{{0, head}, {0, partner}, {0, firstChild}, {0, secondChild}}
	case all[1].role == firstChild:
		return [...]seat{{0, head}, {1, single}, {0, firstChild}, {2, single}}
	}
	return all
}

// startAddressesAtBirth removes the part of the address history that precedes the patient's birth.
func (l *life) startAddressesAtBirth() {
	if l.address.since.before(l.born) {
		l.address.since, l.formerAddress = l.born, nil
	}
	if l.formerAddress != nil && l.formerAddress.since.before(l.born) {
		l.formerAddress.since = l.born
	}
}

func (t date) before(u date) bool { return cmp.Or(t.year-u.year, t.month-u.month, t.day-u.day) < 0 }

// nationalSurname picks a rare name for half of all families. The listed English names keep their usual share, so that
// about one person in a hundred is a Smith.
func (g *Generator) nationalSurname(c *culture, d *dice) string {
	switch {
	case d.chance(5000):
		return g.syllables.rareName(d)
	case c.composed && d.chance(2500):
		return g.composedName(d)
	}
	name := d.frequent(c.families)
	if c.composed && d.chance(150) {
		return name + "-" + g.syllables.rareName(d)
	}
	return name
}

// syllables holds the parts of rare family names.
type syllables struct{ initials, vowels, consonants, endings []string }

func newSyllables() syllables {
	return syllables{
		strings.Fields("Ab Al And Ar B Bl Br C Ch Cl Cr D Dr Ed El F Fl Fr G Gl Gr H Ir J K Kr L M McC N Ok Ol P Pl Pr " +
			"Qu R S Sc Sh Sl Sm Sp St Sw T Th Tr Ul V W Wh Y Z"),
		strings.Fields("a a a e e i i o o u ai ea ou"),
		strings.Fields("b ch d dd f l ld ll lv m mb mp n nd ns r rb rd rk rn rr rt s sh sk st th v w x z"),
		strings.Fields("a ad al am an ard as ay el ell en er ers es escu ett ey ez i ian ic in ing ini ins is ison o " +
			"oe off on ott ov ow um y"),
	}
}

// rareName picks one of about a million names, with a probability that is roughly inverse to its rank (Zipf's law). The
// first thousand ranks are left to the listed and composed names.
func (s *syllables) rareName(d *dice) string {
	octave := 1024 << d.below(10)
	rng := newDice(0, saltName, uint64(octave+d.below(octave)))
	name := rng.one(s.initials) + rng.one(s.vowels) + rng.one(s.consonants)
	if rng.chance(3000) {
		name += rng.one(s.vowels) + rng.one(s.consonants)
	}
	return name + rng.one(s.endings)
}
