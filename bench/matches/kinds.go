package matches

import (
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/bench/people"
)

// Kind is a kind of death registration.
type Kind struct {
	Name string
	// Percent is the kind's share of all registrations. The shares add up to 100.
	Percent int
	// Number says which NHS number the registration carries.
	Number NumberSent
	// prepare turns an ordinary case into one of this kind. It returns false if that is impossible for the person.
	prepare func(*registrar, *deathCase) bool
}

// NumberSent says whose NHS number a registration carries.
type NumberSent int

// The NHS numbers that a registration can carry.
const (
	NoNumber NumberSent = iota
	// CorrectNumber is that of the dead person, who has a record.
	CorrectNumber
	// LivingNumber is that of a living person.
	LivingNumber
	// UnknownNumber is that of the dead person, who has no record.
	UnknownNumber
)

// kinds returns the kinds of registration: 80 percent ordinary ones, followed by 20 percent hard ones. In a hard case
// the generated person is alive, and a relative or namesake has died.
func kinds() []Kind {
	type step = func(*registrar, *deathCase) bool
	unchanged := func(*registrar, *deathCase) bool { return true }
	recorded := func(derive step) step {
		return func(r *registrar, c *deathCase) bool { return r.replaceDeceased(c, derive, true) }
	}
	unrecorded := func(derive step) step {
		return func(r *registrar, c *deathCase) bool { return r.replaceDeceased(c, derive, false) }
	}
	twin, similarTwin, spouse := (*registrar).twin, (*registrar).similarTwin, (*registrar).spouse
	parent, namesake := (*registrar).parent, (*registrar).namesake
	return []Kind{
		{"no mistake", 50, CorrectNumber, unchanged},
		{"a typo in a name", 8, CorrectNumber, (*registrar).mistype},
		{"day and month swapped", 4, CorrectNumber, (*registrar).swap},
		{"an old address", 4, CorrectNumber, (*registrar).move},
		{"no number", 8, NoNumber, unchanged},
		{"no number, a typo", 2, NoNumber, (*registrar).mistype},
		{"no number, day and month swapped", 1, NoNumber, (*registrar).swap},
		{"no number, an old address", 1, NoNumber, (*registrar).move},
		{"no number, no record", 2, NoNumber, unrecorded((*registrar).stranger)},

		{"twin, similar name, own number", 2, CorrectNumber, recorded(similarTwin)},
		{"twin, similar name, swapped number", 2, LivingNumber, recorded(similarTwin)},
		{"twin, similar name, no record", 1, NoNumber, unrecorded(similarTwin)},
		{"twin, swapped number", 2, LivingNumber, recorded(twin)},
		{"spouse, own number", 1, CorrectNumber, recorded(spouse)},
		{"spouse, swapped number", 2, LivingNumber, recorded(spouse)},
		{"parent, same name, own number", 1, CorrectNumber, recorded(parent)},
		{"parent, same name, swapped number", 2, LivingNumber, recorded(parent)},
		{"parent, same name, no number", 1, NoNumber, recorded(parent)},
		{"namesake, no number", 1, NoNumber, recorded(namesake)},
		{"namesake, swapped number", 1, LivingNumber, recorded(namesake)},
		{"namesake, no record, no number", 1, NoNumber, unrecorded(namesake)},
		{"namesake, no record, own number", 1, UnknownNumber, unrecorded(namesake)},
		{"stranger, swapped number", 1, LivingNumber, recorded((*registrar).stranger)},
		{"identical details, no record", 1, NoNumber, unrecorded(unchanged)},
	}
}

// replaceDeceased makes the case's person a survivor, and derives from that person the details of the one who has died.
func (r *registrar) replaceDeceased(c *deathCase, derive func(*registrar, *deathCase) bool, hasRecord bool) bool {
	c.survivor, c.deceased = c.deceased, ""
	c.death.Number = string(r.Generator.Number(people.MaxPeople - r.count)) // far beyond the people that the node holds
	if hasRecord {
		c.deceased = c.death.Number
	}
	return derive(r, c)
}

func (r *registrar) anyone() people.Person { return r.Generator.Person(r.dice.IntN(r.People)) }

func (r *registrar) mistype(c *deathCase) bool {
	name := [...]*string{&c.death.Family, &c.death.Given}[r.dice.IntN(2)]
	*name = mistyped(r.dice, *name)
	return true
}

func (r *registrar) swap(c *deathCase) bool {
	year, month, day := c.person.BirthDate[:4], c.person.BirthDate[5:7], c.person.BirthDate[8:]
	c.death.BirthDate = year + "-" + day + "-" + month
	return day <= "12" && day != month
}

// move sends a former postcode, or one that the record never had.
func (r *registrar) move(c *deathCase) bool {
	if c.death.Postcode = gjson.GetBytes(c.person.PDS, "history.address.0.postalCode").Str; c.death.Postcode == "" {
		c.death.Postcode = r.anyone().Postcode
	}
	return true
}

// stranger sends the details of an unrelated person.
func (r *registrar) stranger(c *deathCase) bool {
	p, d := r.Generator.Person((r.People+r.count)%people.MaxPeople), &c.death
	d.Family, d.Given, d.Gender, d.BirthDate, d.Postcode = p.Family, p.Given[0], p.Gender, p.BirthDate, p.Postcode
	return p.BirthDate <= lastBirthYear && p.Postcode != ""
}

// twin changes only the given name.
func (r *registrar) twin(c *deathCase) bool {
	for range 20 {
		if p := r.anyone(); p.Gender == c.death.Gender && p.Given[0] != c.person.Given[0] {
			c.death.Given = p.Given[0]
			return true
		}
	}
	return false
}

// similarTwin changes only one vowel of the given name, as in Mia and Mya.
func (r *registrar) similarTwin(c *deathCase) bool {
	name := c.death.Given
	at := strings.LastIndexAny(name, "aeiou")
	if at < 1 {
		return false
	}
	c.death.Given = name[:at] + string("eayao"[strings.IndexByte("aeiou", name[at])]) + name[at+1:]
	return true
}

// spouse has the other gender and another given name, and was born in the same month and year.
func (r *registrar) spouse(c *deathCase) bool {
	d := &c.death
	d.Gender = map[string]string{"male": "female", "female": "male"}[d.Gender]
	d.BirthDate = d.BirthDate[:8] + strconv.Itoa(10+r.dice.IntN(19))
	return d.Gender != "" && d.BirthDate != c.person.BirthDate && c.person.BirthDate < "2000" && r.twin(c)
}

// parent has the same names and address, and was born on the same day 28 years earlier.
func (r *registrar) parent(c *deathCase) bool {
	year, _ := strconv.Atoi(c.person.BirthDate[:4])
	c.death.BirthDate = strconv.Itoa(year-28) + c.person.BirthDate[4:]
	return year >= 1955
}

// namesake has the same names and birth date, and lives elsewhere.
func (r *registrar) namesake(c *deathCase) bool {
	c.death.Postcode = r.anyone().Postcode
	return c.death.Postcode != "" && c.death.Postcode != c.person.Postcode
}
