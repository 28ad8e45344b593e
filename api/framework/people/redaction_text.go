package people

import (
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"vertebra/api/fhir"
)

// withheldText replaces a redacted detail.
const withheldText = "[withheld]"

// details holds the personal details to remove from all texts.
type details struct {
	// folded details are compared by letters and digits only, so that "LS1 6AE" matches "ls16ae" and a phone number
	// matches in any grouping.
	folded []string
	// words match exactly, and only in texts with spaces: a family name may also be a code, and a date of birth an
	// onset date.
	words []string
}

const (
	// maxDetails bounds the work for a resource with thousands of addresses. Details from the patient's own record take
	// priority.
	maxDetails = 200
	// Shorter details are not removed, or an address in Bath would redact every prescribed bath. A digit makes a short
	// detail distinctive.
	shortestDetail, shortestWithDigit = 8, 5
	// Details of this length also match inside words, such as a phone number followed by an extension.
	wholeWords = 10
)

// note adds the hidden details of a Patient or RelatedPerson. If named is set, the patient's name and date of birth are
// not hidden.
func (d *details) note(person *fhir.Value, named bool) {
	related := person.Get("resourceType").Str() == "RelatedPerson"
	for _, p := range person.Properties {
		switch {
		case p.Name == "address", p.Name == "telecom", p.Name == "contact", p.Name == "name" && (related || !named):
			d.noteTexts(p.Value)
		case p.Name == "birthDate" && !related && !named:
			if born, err := time.Parse(time.DateOnly, p.Value.Str()); err == nil {
				for _, form := range [...]string{time.DateOnly, "02/01/2006", "2 January 2006", "02-Jan-2006"} {
					d.words = append(d.words, born.Format(form))
				}
			}
		}
		if p.Name == "name" && !related && !named {
			eachObject(p.Value, func(name *fhir.Value) {
				for _, word := range append(name.Get("given").List(), name.Get("family")) {
					if len(word.Str()) > 1 {
						d.words = append(d.words, word.Str(), strings.ToUpper(word.Str()))
					}
				}
			})
		}
	}
	if slices.Sort(d.words); len(d.words) > 0 {
		d.words = slices.Compact(d.words)
		d.words = d.words[:min(len(d.words), maxDetails)]
	}
}

func (d *details) noteTexts(v *fhir.Value) {
	eachObject(v, func(o *fhir.Value) {
		if family := o.Get("family").Str(); family != "" {
			given := o.Get("given").At(0).Str()
			d.add(given + family)
			d.add(family + given)
		}
		for _, p := range o.Properties {
			switch p.Name {
			case "text", "postalCode", "district", "city":
				d.add(p.Value.Str())
			case "value":
				// An email address, or a phone number in its national and international forms.
				value := p.Value.Str()
				d.add(value)
				if number, ok := strings.CutPrefix(value, "+44"); ok {
					d.add("0" + number)
				} else if number, ok := strings.CutPrefix(value, "0"); ok {
					d.add("44" + number)
				}
			case "line":
				for _, line := range p.Value.List() {
					d.add(line.Str())
				}
			}
		}
	})
}

func (d *details) add(text string) {
	folded, _ := fold(text)
	least := shortestDetail
	if strings.ContainsAny(folded, "0123456789") {
		least = shortestWithDigit
	}
	if len(folded) >= least && len(d.folded) < maxDetails && !slices.Contains(d.folded, folded) {
		d.folded = append(d.folded, folded)
	}
}

// strike replaces the details in all texts of a value.
func (d *details) strike(v *fhir.Value) {
	if v.Kind == fhir.KindString && len(v.Text) >= shortestWithDigit {
		text := v.Text
		folded, from := fold(text)
		for _, detail := range d.folded {
			if !strings.Contains(folded, detail) {
				continue
			}
			text = without(text, folded, detail, func(start, end int) (first, last int) {
				_, size := utf8.DecodeRuneInString(text[from[end-1]:])
				return from[start], from[end-1] + size
			}, len(detail) < wholeWords)
			folded, from = fold(text)
		}
		if strings.Contains(text, " ") {
			for _, word := range d.words {
				text = without(text, text, word, func(start, end int) (int, int) { return start, end }, true)
			}
		}
		v.Text = text
	}
	for _, item := range v.Items {
		d.strike(item)
	}
	for _, p := range v.Properties {
		d.strike(p.Value)
	}
}

// RedactPlaces strikes the names, addresses and phone numbers of the places in source out of the texts of resource.
func RedactPlaces(resource, source *fhir.Value) {
	var d details
	eachObject(source, func(o *fhir.Value) {
		switch o.Get("resourceType").Str() {
		case "Location", "Organization", "HealthcareService":
			for _, name := range append(slices.Clone(o.Get("alias").List()), o.Get("name")) {
				d.add(name.Str())
			}
		}
		for _, p := range o.Properties {
			switch p.Name {
			case "address", "telecom", "valueAddress", "valueContactPoint":
				d.noteTexts(p.Value)
			case "location", "serviceProvider", "origin", "destination", "onBehalfOf":
				d.add(p.Value.Get("display").Str())
			}
		}
	})
	eachObject(resource, func(o *fhir.Value) {
		for _, p := range o.Properties {
			if p.Name == "text" || p.Name == "display" || p.Name == "valueString" {
				d.strike(p.Value)
			}
		}
	})
}

// without replaces each match of detail in text. It searches form, a normalised copy whose offsets place maps back to
// text. If alone is set, only whole words match.
func without(text, form, detail string, place func(start, end int) (first, last int), alone bool) string {
	var out strings.Builder
	done := 0
	for begin := 0; ; {
		found := strings.Index(form[begin:], detail)
		if found < 0 {
			break
		}
		start := begin + found
		begin = start + len(detail)
		first, last := place(start, begin)
		if alone && !standsAlone(text, first, last) {
			continue
		}
		out.WriteString(text[done:first])
		out.WriteString(withheldText)
		done = last
	}
	return out.String() + text[done:]
}

// standsAlone reports whether text[first:last] has no adjacent letter or digit.
func standsAlone(text string, first, last int) bool {
	inWord := func(c rune) bool { return unicode.IsLetter(c) || unicode.IsDigit(c) }
	before, _ := utf8.DecodeLastRuneInString(text[:first])
	after, _ := utf8.DecodeRuneInString(text[last:])
	return !inWord(before) && !inWord(after)
}

// fold returns the lower-case letters and digits of text, and the offset in text of each resulting byte.
func fold(text string) (folded string, from []int) {
	letters := make([]byte, 0, len(text))
	from = make([]int, 0, len(text))
	for at, c := range text {
		if !unicode.IsLetter(c) && !unicode.IsDigit(c) {
			continue
		}
		letters = utf8.AppendRune(letters, unicode.ToLower(c))
		for len(from) < len(letters) {
			from = append(from, at)
		}
	}
	return string(letters), from
}
