package harness

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/bench/people"
)

// Population is a list of patients for the density benchmark. Its methods do not change it.
type Population []people.Person

// NationalPopulation generates n patients at national density.
func NationalPopulation(seed uint64, n int) Population {
	generator, all := people.New(seed).WithNationalDensity(true), make(Population, n)
	for i := range all {
		all[i] = generator.Person(i)
	}
	return all
}

// ReadPopulation reads NDJSON in which each line is a Patient, either plain or in the seed format.
func ReadPopulation(r io.Reader) (all Population, err error) {
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, 1<<20)
	for line := 1; lines.Scan(); line++ {
		if len(bytes.TrimSpace(lines.Bytes())) == 0 {
			continue
		}
		resource, p := gjson.Parse(lines.Text()), people.Person{}
		pds := resource.Get("pds")
		if inner := resource.Get("resource"); inner.Exists() {
			resource = inner
		}
		if pds.Exists() {
			p.PDS = []byte(pds.Raw)
		}
		field := func(path string) string { return resource.Get(path).Str }
		p.Resource, p.Live = []byte(resource.Raw), !pds.Get("supersededBy").Exists() && !pds.Get("invalidated").Bool()
		p.Family, p.Given, p.Gender = field("name.0.family"), []string{field("name.0.given.0")}, field("gender")
		p.BirthDate, p.Postcode = field("birthDate"), field("address.0.postalCode")
		number, hasNumber := fhir.ParseNumber(field("id"))
		_, hasBirth := fhir.ParseDay(p.BirthDate)
		if !gjson.ValidBytes(lines.Bytes()) || !hasNumber || !hasBirth || p.Family == "" || p.Given[0] == "" || p.Gender == "" {
			return nil, fmt.Errorf("line %d is not a Patient with an NHS number, names, a gender and a birth date", line)
		}
		p.Number = number
		all = append(all, p)
	}
	return all, lines.Err()
}

// Spread returns the same patients with each birth date moved back by up to fifty years. An earlier date keeps the rest
// of the record valid.
func (all Population) Spread(seed uint64) Population {
	rng := rand.New(rand.NewPCG(seed, 0))
	return all.withBirthDates(func(old string) string {
		born, _ := time.Parse(time.DateOnly, old) // the dates of a population are valid
		return born.AddDate(0, 0, -rng.IntN(50*365)).Format(time.DateOnly)
	})
}

// WithPlaceholder returns the same patients with the birth date that systems record when it is unknown.
func (all Population) WithPlaceholder() Population {
	return all.withBirthDates(func(string) string { return "1900-01-01" })
}

func (all Population) withBirthDates(replace func(old string) string) Population {
	changed := slices.Clone(all)
	for i := range changed {
		p := &changed[i]
		old := gjson.GetBytes(p.Resource, "birthDate")
		p.BirthDate = replace(p.BirthDate)
		p.Resource = slices.Concat(p.Resource[:old.Index], []byte(`"`+p.BirthDate+`"`), p.Resource[old.Index+len(old.Raw):])
	}
	return changed
}

// duplicates returns up to n living, unrestricted patients from all over the population, and a copy of each under an
// unused NHS number.
func (all Population) duplicates(n int) (originals, copies Population) {
	used := make(map[fhir.Number]bool, len(all))
	for _, p := range all {
		used[p.Number] = true
	}
	numbers, next := people.New(0), 0
	for i, p := range all {
		if i*n < len(copies)*len(all) || len(copies) == n || !p.Live || bytes.Contains(p.Resource, []byte(`"deceased`)) ||
			gjson.GetBytes(p.Resource, "meta.security.0.code").Str != "U" {
			continue
		}
		duplicate := p
		for ; used[duplicate.Number]; next++ {
			duplicate.Number = numbers.Number(next)
		}
		duplicate.Resource = bytes.ReplaceAll(p.Resource, []byte(p.Number), []byte(duplicate.Number))
		originals, copies = append(originals, p), append(copies, duplicate)
	}
	return originals, copies
}

// withFrequentNames returns the patients who have one of the ten most frequent family names.
func (all Population) withFrequentNames() Population {
	counts := map[string]int{}
	for _, p := range all {
		counts[p.Family]++
	}
	names := slices.SortedFunc(maps.Keys(counts), func(a, b string) int { return cmp.Or(counts[b]-counts[a], cmp.Compare(a, b)) })
	names = names[:min(10, len(names))]
	return slices.DeleteFunc(slices.Clone(all), func(p people.Person) bool { return !slices.Contains(names, p.Family) })
}

// perBirthDate returns the mean number of patients for each birth date that occurs.
func (all Population) perBirthDate() float64 {
	dates := map[string]bool{}
	for _, p := range all {
		dates[p.BirthDate] = true
	}
	return float64(len(all)) / float64(len(dates))
}

// write writes the patients as NDJSON.
func (all Population) write(w io.Writer) error {
	buffered := bufio.NewWriterSize(w, 1<<18)
	for _, p := range all {
		if _, err := buffered.Write(append(p.AppendLine(buffered.AvailableBuffer()), '\n')); err != nil {
			return err
		}
	}
	return buffered.Flush()
}
