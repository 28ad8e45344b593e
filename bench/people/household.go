package people

import "strconv"

// thisYear is fixed so that the output does not depend on the date.
const thisYear = 2025

// role is a person's position in a household.
type role uint8

const (
	single role = iota
	head
	partner
	firstChild
	secondChild
)

// blockPeople is the number of consecutive patients assigned to households together. Blocks are independent, which
// allows random access.
const blockPeople = 4

// seat is a person's household within the block, and the role there.
type seat struct {
	household int
	role      role
}

// seats deals a block into households; the mix gives about a quarter children and
// a third of people living alone, near the census.
func seats(d *dice) [blockPeople]seat {
	switch at := d.below(100); {
	case at < 36:
		return [...]seat{{0, head}, {0, partner}, {0, firstChild}, {0, secondChild}}
	case at < 50:
		return [...]seat{{0, head}, {0, partner}, {0, firstChild}, {1, single}}
	case at < 65:
		return [...]seat{{0, head}, {0, partner}, {1, head}, {1, partner}}
	case at < 75:
		return [...]seat{{0, head}, {0, firstChild}, {1, head}, {1, partner}}
	}
	return [...]seat{{0, single}, {1, single}, {2, single}, {3, single}}
}

// household holds the details that its members share.
type household struct {
	culture *culture
	surname string
	address address
	// practice and pharmacy are ODS codes.
	practice, pharmacy string
	// headYear is when the eldest was born, firstBirth and secondBirth when the children were.
	headYear                int
	firstBirth, secondBirth date
	twins                   bool
	// headGender is the head's; the partner's is nearly always the other.
	headGender int
	phone      string
}

type address struct {
	line, district, town, county, postcode string
	key                                    string // PAF, or "" where it is not known
	since                                  date
}

// household generates a household. Adults with children at home are younger on average.
func (g *Generator) household(d dice, children bool) household {
	var h household
	h.culture = g.culture(&d)
	h.surname = g.surname(h.culture, &d)
	h.address = g.address(&d)
	// The practice and the pharmacy: about thirty of each to an area.
	area := int(h.address.postcode[0])*31 + int(h.address.postcode[1])
	h.practice = string("ABCDEFGHJKLMNPY"[area%15]) + padded(81000+area%9*100+d.below(30), 5)
	if g.isolated {
		h.practice = IsolatedPractice
	}
	h.pharmacy = "F" + string(inwardLetters[area%20]) + padded(area%7*100+d.below(30), 3)
	h.headGender = d.below(2)
	h.headYear = d.between(1962, 2001)
	switch old := d.chance(4500); {
	case children:
		h.headYear = d.between(1968, 1998)
	case old:
		h.headYear = d.between(1926, 1962)
	}
	h.firstBirth = someDay(&d, min(h.headYear+d.between(20, 38), thisYear))
	h.secondBirth = someDay(&d, min(h.firstBirth.year+d.between(1, 5), thisYear))
	if h.twins = d.chance(150); h.twins {
		h.secondBirth = h.firstBirth
	}
	h.phone = "01632" + padded(d.below(1_000_000), 6)
	return h
}

func (g *Generator) address(d *dice) address {
	a := g.areas[d.below(len(g.areas))]
	district := a.letters + strconv.Itoa(d.between(1, a.districts))
	inward := string([]byte{'0' + byte(d.below(10)), inwardLetters[d.below(20)], inwardLetters[d.below(20)]})
	out := address{
		line: strconv.Itoa(d.between(1, 180)) + " " + d.one(g.streets) + " " + d.one(g.kinds),
		town: a.town, county: a.county, postcode: district + " " + inward,
		since: someDay(d, d.between(1995, thisYear-1)),
	}
	if d.chance(4000) {
		out.district = g.composedName(d)
	}
	if d.chance(6000) {
		out.key = padded(10_000_000+d.below(80_000_000), 8)
	}
	return out
}

type date struct{ year, month, day int }

func someDay(d *dice, year int) date {
	return date{year, d.between(1, 12), d.between(1, 28)}
}

// append appends t as 2006-01-02.
func (t date) append(b []byte) []byte {
	var text [10]byte
	digits(text[:4], t.year)
	digits(text[5:7], t.month)
	digits(text[8:], t.day)
	text[4], text[7] = '-', '-'
	return append(b, text[:]...)
}

func padded(n, width int) string {
	b := make([]byte, width)
	digits(b, n)
	return string(b)
}
