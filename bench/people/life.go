package people

import (
	"cmp"
	"strings"

	"vertebra/api/fhir"
)

// life holds a patient's details before encoding.
type life struct {
	household *household
	gender    int
	family    string
	given     []string
	born      date
	died      date // zero: living
	// order is a twin's birth order, and otherwise 0.
	order int
	// formerName is a family name before marriage, formerAddress a home before this one.
	formerName    string
	formerAddress *address
	mobile, email string
	// temporary: a student's address in term.
	temporary bool
	address   address
	// security is U, R or V. merged is the number that this one was merged into.
	security  byte
	merged    fhir.Number
	withdrawn bool
	version   int
	nominates bool
	// ids is a stream of object ids.
	ids dice
}

// life generates a member of a household. If set, born replaces the random birth date.
func (g *Generator) life(h *household, r role, born date, d dice) life {
	l := life{household: h, family: h.surname, gender: d.below(2), address: h.address, security: 'U', version: 1}
	switch r {
	case head:
		l.born, l.gender = someDay(&d, h.headYear), h.headGender
	case partner:
		l.born = someDay(&d, min(max(h.headYear+d.between(-4, 6), 1925), thisYear-19))
		l.gender = 1 - h.headGender
		if d.chance(300) {
			l.gender = h.headGender
		}
		own := g.surname(h.culture, &d)
		if l.gender == female && d.chance(7500) { // three of four women took the family name and have one from before
			l.formerName = own
		} else {
			l.family = own
		}
	case firstChild, secondChild:
		l.born = [...]date{h.firstBirth, h.secondBirth}[r-firstChild]
		if h.twins {
			l.order = int(r-firstChild) + 1
		}
	default:
		l.born = someDay(&d, h.headYear+d.between(-2, 4))
	}
	l.born = cmp.Or(born, l.born)
	c := l.household.culture
	generation := 2
	switch {
	case l.born.year < 1950:
		generation = 0
	case l.born.year < 1985:
		generation = 1
	}
	list := c.given[l.gender][generation]
	l.given = append(make([]string, 0, 3), d.frequent(list))
	for range 2 {
		if second := d.frequent(list); d.chance(5500) && second != l.given[0] && len(l.given) < 3 {
			l.given = append(l.given, second)
		}
	}
	if c.feminine && l.gender == female {
		l.family, l.formerName = inFeminine(l.family), inFeminine(l.formerName)
	}
	l.drawLife(g, &d)
	l.ids = d
	return l
}

func inFeminine(surname string) string {
	if strings.HasSuffix(surname, "ki") {
		return surname[:len(surname)-1] + "a"
	}
	return surname
}

// drawLife generates the patient's death, former address and contact details.
func (l *life) drawLife(g *Generator, d *dice) {
	age := thisYear - l.born.year
	dead := 2500 + 100*(age-75) // per 10,000; deceased patients stay on record
	if age < 50 {
		dead = 30
	} else if age < 75 {
		dead = 400
	}
	if d.chance(dead) && age > 0 {
		l.died = someDay(d, d.between(max(l.born.year+1, 2010), thisYear))
	}
	if l.formerName != "" {
		l.version++
	}
	if d.chance(3000) {
		a := g.address(d)
		a.since = someDay(d, d.between(1980, 1994))
		l.formerAddress = &a
		l.version++
	}
	if age >= 12 {
		// 07700 900 is the range for drama.
		if d.chance(9000 - 50*age) {
			l.mobile = "07700900" + padded(d.below(1000), 3)
		}
		if d.chance(7500 - 60*age) {
			domain := [...]string{"example.com", "example.org", "example.net"}[d.below(3)]
			l.email = mailName(l.given[0]) + "." + mailName(l.family) + padded(d.below(1000), 3) + "@" + domain
		}
	}
	if l.temporary = age >= 18 && age <= 22 && d.chance(3000); l.temporary {
		l.version++
	}
	l.nominates = d.chance(4000)
	l.version += d.below(4)
}

// mailName keeps the plain letters of a name.
func mailName(name string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' {
			return r + 'a' - 'A'
		}
		if r >= 'a' && r <= 'z' {
			return r
		}
		return -1
	}, name)
}
