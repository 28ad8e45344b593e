package people

import (
	"bytes"
	"iter"
	"regexp"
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
	// streets are folded too, but match only whole words, and are spared as ordinary phrases.
	streets []string
	// words are single names and towns, and dates of birth. They are spared in clinical terms. Short ones match exactly,
	// and only in texts with spaces: a family name may also be a code, and a date of birth an onset date.
	words []string
	// longWords are towns and names of houses, in lower case. They match whole words in any case and in any text.
	longWords []string
	// exempt is how many details of each list do not count towards maxDetails.
	exempt int
}

const (
	// maxDetails bounds the work for a resource with thousands of addresses. It does not apply to the patient's own
	// record, whose size is bounded.
	maxDetails = 200
	// Shorter details are not folded, because they would match by chance. A digit makes a short detail distinctive, and
	// so does being a full name.
	shortestDetail, shortestWithDigit = 8, 5
	// shortestTown is the length of the shortest single word that is struck out as a place.
	shortestTown = 3
	// Details of this length also match inside words, such as a phone number followed by an extension.
	wholeWords = 10
)

// clone returns a copy with room for the details of another resource.
func (d details) clone() details {
	return details{
		folded: slices.Clone(d.folded), streets: slices.Clone(d.streets), words: slices.Clone(d.words),
		longWords: slices.Clone(d.longWords), exempt: max(len(d.folded), len(d.streets), len(d.words), len(d.longWords)),
	}
}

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
					d.words = d.with(d.words, born.Format(form))
				}
			}
		}
		if p.Name == "name" && !related && !named {
			eachObject(p.Value, func(name *fhir.Value) {
				for _, word := range append(slices.Clip(name.Get("given").List()), name.Get("family")) {
					if len(word.Str()) > 1 {
						d.addWord(word.Str())
					}
				}
			})
		}
	}
}

func (d *details) noteTexts(v *fhir.Value) {
	eachObject(v, func(o *fhir.Value) {
		if family := o.Get("family").Str(); family != "" {
			if given := o.Get("given").At(0).Str(); given != "" {
				d.addFolded(given+family, shortestWithDigit)
				d.addFolded(family+given, shortestWithDigit)
			} else {
				d.add(family)
			}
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
					d.addStreets(line.Str())
				}
			}
		}
	})
}

// notePlaces adds the names, addresses and phone numbers of the places in v.
func (d *details) notePlaces(v *fhir.Value) {
	eachObject(v, func(o *fhir.Value) {
		switch o.Get("resourceType").Str() {
		case "Location", "Organization", "HealthcareService":
			for _, name := range append(slices.Clone(o.Get("alias").List()), o.Get("name")) {
				d.add(name.Str())
			}
		}
		for _, p := range o.Properties {
			switch _, isPlace := placeFields()[p.Name]; {
			case p.Name == "position":
				d.addFolded(coordinate(p.Value.Get("latitude")), shortestWithDigit)
				d.addFolded(coordinate(p.Value.Get("longitude")), shortestWithDigit)
			case isPlace:
				d.noteTexts(p.Value)
			case namesPlace(p.Name), p.Name == "onBehalfOf":
				d.add(p.Value.Get("display").Str())
			}
		}
	})
}

// coordinate returns a latitude or longitude as it was written, or "".
func coordinate(v *fhir.Value) string {
	if v == nil {
		return ""
	}
	return v.Text
}

// add adds a part of an address, a contact detail or the name of a place.
func (d *details) add(text string) {
	text = strings.TrimSpace(text)
	switch isWord := !strings.ContainsFunc(text, func(c rune) bool { return !unicode.IsLetter(c) }); {
	case isWord && len(text) >= shortestDetail:
		d.longWords = d.with(d.longWords, lowerInPlace(text))
	case isWord && len(text) >= shortestTown:
		d.addWord(text)
	case strings.ContainsAny(text, "0123456789"):
		d.addFolded(text, shortestWithDigit)
	default:
		d.addFolded(text, shortestDetail)
	}
}

// numberedPlace matches the number of a house or a flat, and the name that follows it.
var numberedPlace = regexp.MustCompile(`\b\d+\pL?[\s,]+(\pL[^\d,]*)`)

// addStreets adds the names of the streets and buildings in a line of an address, without their numbers.
func (d *details) addStreets(line string) {
	if !strings.ContainsAny(line, "0123456789") {
		return
	}
	for _, match := range numberedPlace.FindAllStringSubmatch(line, -1) {
		words := strings.Fields(match[1])
		if len(words) == 1 {
			d.add(match[1])
			continue
		}
		for _, street := range spellingsOf(words) {
			if folded, _ := fold(street); len(folded) >= shortestWithDigit {
				d.streets = d.with(d.streets, folded)
			}
		}
	}
}

// streetKinds has the common last words of streets' names, each with its abbreviations.
var streetKinds = [][]string{
	{"avenue", "ave", "av"}, {"close", "cl"}, {"court", "ct"}, {"crescent", "cres"}, {"drive", "dr"},
	{"gardens", "gdns"}, {"grove", "gr"}, {"lane", "ln"}, {"place", "pl"}, {"road", "rd"}, {"square", "sq"},
	{"street", "st"}, {"terrace", "terr", "ter"},
}

// spellingsOf returns the name of a street with its last word in full, and in each abbreviation.
func spellingsOf(words []string) (spellings []string) {
	last := strings.ToLower(strings.TrimSuffix(words[len(words)-1], "."))
	at := slices.IndexFunc(streetKinds, func(forms []string) bool { return slices.Contains(forms, last) })
	if at < 0 {
		return []string{strings.Join(words, " ")}
	}
	for _, form := range streetKinds[at] {
		spellings = append(spellings, strings.Join(words[:len(words)-1], " ")+" "+form)
	}
	return spellings
}

func (d *details) addFolded(text string, shortest int) {
	if folded, _ := fold(text); len(folded) >= shortest {
		d.folded = d.with(d.folded, folded)
	}
}

// addWord adds a name as it is written, with a capital, and in capitals.
func (d *details) addWord(word string) {
	first, size := utf8.DecodeRuneInString(word)
	for _, form := range [...]string{word, string(unicode.ToUpper(first)) + strings.ToLower(word[size:]), strings.ToUpper(word)} {
		d.words = d.with(d.words, form)
	}
}

func (d *details) with(list []string, detail string) []string {
	if len(list)-d.exempt >= maxDetails || slices.Contains(list, detail) {
		return list
	}
	return append(list, detail)
}

// strike replaces the details in all texts of a value. The providers that are involved in a record keep their address,
// and the single words of their names: a gap in "Leeds General Infirmary" would say where the patient lives.
func (d *details) strike(v *fhir.Value, providers map[*fhir.Value]involvement) {
	if v.Kind == fhir.KindString {
		v.Text = d.strikeWords(d.strikeFolded(v.Text))
	}
	for _, item := range v.Items {
		d.strike(item, providers)
	}
	isProvider, isTerm := providers[v] != uninvolved, isTerminology(v.Get("system").Str())
	for _, p := range v.Properties {
		switch {
		case p.Name == "resourceType", isProvider && p.Name == "address":
		case isProvider, isTerm:
			(&details{folded: d.folded}).strike(p.Value, providers)
		default:
			d.strike(p.Value, providers)
		}
	}
}

func (d *details) strikeFolded(text string) string {
	if len(text) < shortestWithDigit || !d.hasFolded(text) {
		return text
	}
	folded, from := fold(text)
	for i, detail := range slices.Concat(d.folded, d.streets) {
		if !strings.Contains(folded, detail) {
			continue
		}
		isStreet := i >= len(d.folded)
		text = without(text, folded, detail, func(start, end int) (first, last int, matches bool) {
			_, size := utf8.DecodeRuneInString(text[from[end-1]:])
			first, last = from[start], from[end-1]+size
			if isStreet {
				return first, last, standsAlone(text, first, last) && !isOrdinaryPhrase(text, first, last)
			}
			return first, last, len(detail) >= wholeWords || standsAlone(text, first, last)
		})
		folded, from = fold(text)
	}
	return text
}

// hasFolded reports whether a text contains a folded detail. Few texts do, so it allocates nothing for short ones.
func (d *details) hasFolded(text string) bool {
	letters := make([]byte, 0, 128)
	for _, c := range foldedRunes(text) {
		letters = utf8.AppendRune(letters, c)
	}
	isIn := func(detail string) bool { return bytes.Contains(letters, []byte(detail)) }
	return slices.ContainsFunc(d.folded, isIn) || slices.ContainsFunc(d.streets, isIn)
}

func (d *details) strikeWords(text string) string {
	match := func(start, end int) (first, last int, matches bool) {
		return start, end, standsAlone(text, start, end) && !inClinicalTerm(text, start, end)
	}
	if len(d.longWords) > 0 && len(text) >= shortestDetail {
		lower := lowerInPlace(text)
		for _, word := range d.longWords {
			if strings.Contains(lower, word) {
				text = without(text, lower, word, match)
				lower = lowerInPlace(text)
			}
		}
	}
	if strings.Contains(text, " ") {
		for _, word := range d.words {
			text = without(text, text, word, match)
		}
	}
	return text
}

// lowerInPlace returns text in lower case, with every character at its original offset.
func lowerInPlace(text string) string {
	if utf8.RuneCountInString(text) == len(text) && utf8.ValidString(text) {
		return strings.ToLower(text) // much faster, and the same for ASCII
	}
	return strings.Map(func(c rune) rune {
		if lower := unicode.ToLower(c); utf8.RuneLen(lower) == utf8.RuneLen(c) {
			return lower
		}
		return c
	}, text)
}

// RedactPlaces strikes the names, addresses and phone numbers of the places in source out of the texts of resource.
func RedactPlaces(resource, source *fhir.Value) {
	var d details
	d.notePlaces(source)
	eachObject(resource, func(o *fhir.Value) {
		for _, p := range o.Properties {
			if p.Name == "text" || p.Name == "display" || p.Name == "valueString" {
				d.strike(p.Value, nil)
			}
		}
	})
}

// without replaces each match of detail in text. It searches form, a normalised copy. place maps an occurrence in form
// back to text, and reports whether it is a match.
func without(text, form, detail string, place func(start, end int) (first, last int, matches bool)) string {
	var out strings.Builder
	done := 0
	for begin := 0; ; {
		found := strings.Index(form[begin:], detail)
		if found < 0 {
			break
		}
		start := begin + found
		begin = start + len(detail)
		first, last, matches := place(start, begin)
		if !matches {
			continue
		}
		out.WriteString(text[done:first])
		out.WriteString(withheldText)
		done = last
	}
	if done == 0 {
		return text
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

// separatorEntity matches the ways in which a narrative escapes a space, an apostrophe or an ampersand.
var separatorEntity = regexp.MustCompile(`(?i)^&(nbsp|amp|apos|#160|#xa0|#32|#x20|#39|#x27);`)

// fold returns the lower-case letters and digits of text, and the offset in text of each resulting byte.
func fold(text string) (folded string, from []int) {
	letters := make([]byte, 0, len(text))
	from = make([]int, 0, len(text))
	for at, c := range foldedRunes(text) {
		letters = utf8.AppendRune(letters, c)
		for len(from) < len(letters) {
			from = append(from, at)
		}
	}
	return string(letters), from
}

// foldedRunes yields the letters and digits of text in lower case, each with its offset.
func foldedRunes(text string) iter.Seq2[int, rune] {
	return func(yield func(int, rune) bool) {
		entityEnd := 0
		for at, c := range text {
			switch {
			case at < entityEnd:
				continue
			case 'a' <= c && c <= 'z', '0' <= c && c <= '9': // most characters need no table
			case c == '&':
				entityEnd = at + len(separatorEntity.FindString(text[at:]))
				continue
			case unicode.IsLetter(c) || unicode.IsDigit(c):
				c = unicode.ToLower(c)
			default:
				continue
			}
			if !yield(at, c) {
				return
			}
		}
	}
}
