package carry

import (
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"vertebra/api/fhir"
)

// former recognises the details of a former identity in text. Details that the new identity shares are left out.
type former struct {
	numbers []fhir.Number
	// names match whole words.
	names map[string]bool
	// phrases match anywhere, whatever their spacing and punctuation.
	phrases map[string]bool
}

// A shorter name is an initial, and a shorter phrase would match by chance.
const shortestName, shortestPhrase = 2, 5

func newFormer(ids Identities) former {
	f := former{numbers: ids.FormerNumbers, names: map[string]bool{}, phrases: map[string]bool{}}
	for _, n := range ids.FormerNumbers {
		f.phrases[string(n)] = true
	}
	for _, person := range ids.Former {
		f.add(person)
	}
	shared := former{names: map[string]bool{}, phrases: map[string]bool{}}
	shared.add(ids.Patient)
	for name := range shared.names {
		delete(f.names, name)
	}
	for phrase := range shared.phrases {
		delete(f.phrases, phrase)
	}
	return f
}

// add adds the names, addresses and contact details in v, at any depth.
func (f former) add(v *fhir.Value) {
	if v == nil {
		return
	}
	for _, item := range v.Items {
		f.add(item)
	}
	for _, p := range v.Properties {
		switch p.Name {
		case "family", "given":
			for _, word := range words(strings.Join(texts(p.Value), " ")) {
				if len(word) >= shortestName {
					f.names[word] = true
				}
			}
		case "postalCode":
			f.addPhrase(p.Value.Str())
		case "line":
			// Only a line with a house number identifies a home. The others name streets, towns and counties.
			for i, line := range texts(p.Value) {
				if i == 0 || strings.ContainsAny(line, "0123456789") {
					f.addPhrase(line)
				}
			}
		case "telecom":
			for _, point := range p.Value.List() {
				// The national part of a phone number also matches its international form.
				f.addPhrase(strings.TrimPrefix(strings.TrimPrefix(point.Get("value").Str(), "+44"), "0"))
			}
		default:
			f.add(p.Value)
		}
	}
}

func (f former) addPhrase(text string) {
	if phrase := strings.Join(words(text), ""); len(phrase) >= shortestPhrase {
		f.phrases[phrase] = true
	}
}

// mentionedIn reports whether text has a detail of the former identity.
func (f former) mentionedIn(text string) bool {
	all := words(text)
	if slices.ContainsFunc(all, func(word string) bool { return f.names[word] }) {
		return true
	}
	joined := strings.Join(all, "")
	for phrase := range f.phrases {
		if strings.Contains(joined, phrase) {
			return true
		}
	}
	return false
}

// renumber replaces the former NHS numbers in text.
func (f former) renumber(text string, to fhir.Number) string {
	for _, n := range f.numbers {
		text = strings.ReplaceAll(text, string(n), string(to))
	}
	return text
}

// words splits text into runs of letters and digits, in lower case and without accents.
func words(text string) []string {
	folded := strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Mn, r) {
			return -1
		}
		return unicode.ToLower(r)
	}, norm.NFKD.String(text))
	return strings.FieldsFunc(folded, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
}

// texts returns a string, or the strings of an array.
func texts(v *fhir.Value) []string {
	if v.Kind == fhir.KindString {
		return []string{v.Text}
	}
	var all []string
	for _, item := range v.List() {
		all = append(all, item.Str())
	}
	return all
}
