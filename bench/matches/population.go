package matches

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strings"

	"vertebra/bench/people"
)

// resident holds a person's details. The given names are separated by spaces.
type resident struct{ number, family, given, gender, birth, postcode string }

// isNamesake reports whether the names, gender and birth date are equal, apart from further names that one side omits.
func (r resident) isNamesake(other resident) bool {
	a, b := r.given+" ", other.given+" "
	return r.family == other.family && r.gender == other.gender && r.birth == other.birth &&
		(strings.HasPrefix(a, b) || strings.HasPrefix(b, a))
}

const (
	// populationSize fills eight birth dates at national density.
	populationSize = 8 * people.PerBirthDate
	// firstResident is the position of the first generated patient, far beyond those that a test node holds.
	firstResident = 40_000_000
	noFixedAbode  = "ZZ99 3VZ"
)

// population holds everyone who was born on a few days, and draws others who have no record.
type population struct {
	generator *people.Generator
	rng       *rand.Rand
	residents []resident
	drawn     int
}

// newPopulation returns a population in which 2% have no address, and 6% follow one of the naming customs.
func newPopulation(g *people.Generator) *population {
	p := &population{generator: g.WithNationalDensity(true), rng: rand.New(rand.NewPCG(g.Seed(), 31))}
	for range populationSize {
		r := p.next()
		if p.rng.IntN(100) < 6 {
			r = p.withCustomaryName(r)
		}
		if p.rng.IntN(100) < 2 {
			r.postcode = noFixedAbode
		}
		p.residents = append(p.residents, r)
	}
	return p
}

// next returns the next generated patient.
func (p *population) next() resident {
	g := p.generator.Person(firstResident + p.drawn)
	p.drawn++
	return resident{string(g.Number), g.Family, strings.Join(g.Given, " "), g.Gender, g.BirthDate, cmp.Or(g.Postcode, noFixedAbode)}
}

// housed returns a random resident who has an address.
func (p *population) housed() resident {
	for {
		if r := p.residents[p.rng.IntN(len(p.residents))]; r.postcode != noFixedAbode {
			return r
		}
	}
}

// stranger returns a person without a record, who was born on the same day as residents of that generation.
func (p *population) stranger() resident {
	birth := p.residents[p.drawn%populationSize].birth
	r := p.next()
	r.number, r.birth = "", birth
	return r
}

func (p *population) homelessStranger() resident {
	r := p.stranger()
	r.postcode = noFixedAbode
	return r
}

func (p *population) customaryStranger() resident { return p.withCustomaryName(p.stranger()) }

// twin returns a resident's twin of the same gender, who has no record. They share no given name, except the first of a
// customary pair.
func (p *population) twin() resident {
	r := p.housed()
	r.number = ""
	own := strings.Fields(r.given)
	shared := func(name string) bool { return slices.Contains(own, name) }
	for _, c := range namingCustoms() {
		first, second := c.givenNames(r.gender)
		if len(own) == 2 && slices.Contains(first, own[0]) && slices.Contains(second, own[1]) {
			r.given = own[0] + " " + p.common(slices.DeleteFunc(second, shared))
			return r
		}
	}
	for {
		other := p.housed()
		if other.birth == r.birth && (other.gender == "male") == (r.gender == "male") &&
			!slices.ContainsFunc(strings.Fields(other.given), shared) {
			r.given = other.given
			return r
		}
	}
}

// namingCustom has few family names, and given names in two parts. Each list begins with the most common.
type namingCustom struct{ families, firstMale, secondMale, firstFemale, secondFemale string }

func namingCustoms() []namingCustom {
	return []namingCustom{{
		"Nguyen Tran Le Pham Hoang Huynh Phan Vu Vo Dang Bui Do Ho Ngo",
		"Van Duc Minh Quang Huu", "Hung Dung Tuan Nam Long Hai Son Thanh Khanh Binh Phuc Tien Trung Vinh Huy Kien Loc Tam",
		"Thi Ngoc Thu Kim", "Lan Hoa Huong Mai Linh Trang Hanh Thao Nga Yen Hang Ha Phuong Loan Anh Thuy Hien Nhung",
	}, {
		"Kim Lee Park Choi Jung Kang Cho Yoon Jang Lim",
		"Min Dong Sung Jae Sang Young", "Ho Jun Hoon Woo Soo Jin Hyun Seok Chul Won Hwan Kyu Wook Tae",
		"Ji Eun Mi Hye Seo Soo", "Young Yeon Hee Jin Kyung Sook Min Ja Hyun Ah Sun Ok Bin Won",
	}, {
		"Khan Ahmed Hussain Ali Iqbal Shah Mahmood Akhtar Rahman Ahmad Hassan Malik",
		"Muhammad Mohammed Syed Abdul", "Bilal Hamza Usman Umar Yusuf Ibrahim Imran Asif Zain Haris Tariq Adnan Faisal Arif",
		"Syeda Noor Umme Bibi", "Fatima Ayesha Zainab Maryam Amina Khadija Hafsa Sana Zahra Iqra Saima Salma Hira Sadia",
	}}
}

func (c namingCustom) givenNames(gender string) (first, second []string) {
	if gender == "male" {
		return strings.Fields(c.firstMale), strings.Fields(c.secondMale)
	}
	return strings.Fields(c.firstFemale), strings.Fields(c.secondFemale)
}

func (p *population) withCustomaryName(r resident) resident {
	customs := namingCustoms()
	c := customs[p.rng.IntN(len(customs))]
	first, second := c.givenNames(r.gender)
	r.family = p.common(strings.Fields(c.families))
	r.given = p.common(first) + " " + p.common(second)
	return r
}

// common picks a name, favouring those at the start of the list.
func (p *population) common(names []string) string {
	return names[p.rng.IntN(1+p.rng.IntN(len(names)))]
}

// damaged returns the details with one typical mistake, and in a third of the cases with two.
func (p *population) damaged(r resident) resident {
	for range 1 + p.rng.IntN(3)/2 {
		given := strings.Fields(r.given)
		switch kind := p.rng.IntN(10); {
		case kind < 3:
			r.family = mistyped(p.rng, r.family)
		case kind < 6:
			at := p.rng.IntN(len(given))
			given[at] = mistyped(p.rng, given[at])
		case kind == 6:
			given = []string{string([]rune(given[0])[:1])}
		case kind == 7:
			r.family, given[0] = given[0], r.family
		case kind == 8:
			r.family = p.housed().family
		default:
			r.postcode = p.housed().postcode
		}
		r.given = strings.Join(given, " ")
	}
	return r
}
