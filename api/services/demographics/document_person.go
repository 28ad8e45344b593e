package demographics

import (
	"bytes"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
	"unsafe"

	"github.com/tidwall/gjson"
	"golang.org/x/text/unicode/norm"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/index"
	"vertebra/storage/record"
)

// maxValueBytes bounds one value of a search document, and so the key of a posting.
const maxValueBytes = 128

// maxGivenBytes limits the joined given names of one name, which no posting contains. Five names of 35 accented letters
// fit.
const maxGivenBytes = 4 * maxValueBytes

// PersonDocument returns the search document of p. Its roughly 200 bytes hold everything needed to match and score the
// patient without reading the JSON. It omits hidden values, and is empty for an invalidated patient.
func PersonDocument(p Person) index.Document {
	if p.Status.State == people.Invalidated {
		return nil
	}
	p = p.forIndexing()
	d := documentBuilder{document: make(index.Document, 0, 256)}
	of := p.Number
	if p.Status.State == people.Superseded {
		of = p.Status.MergedInto
	}
	d.add(fieldOf, string(of))
	body := unsafe.String(unsafe.SliceData(p.Body), len(p.Body)) // the document copies its values
	gjson.Parse(body).ForEach(func(member, value gjson.Result) bool {
		d.member(member.Str, value)
		return true
	})
	h := p.Register.History
	for _, raw := range h.Name {
		d.names(gjson.ParseBytes(raw), fieldPastFamily, fieldPastGiven)
	}
	for _, raw := range h.Address {
		d.add(fieldPastPostcode, normalisePostcode(gjson.GetBytes(raw, "postalCode").String()))
	}
	for _, raw := range h.Telecom {
		d.telecom(gjson.ParseBytes(raw), fieldPastPhone, fieldPastEmail)
	}
	for i, gender := range h.Gender {
		if !slices.Contains(h.Gender[:i], gender) { // cheaper than finding it in the document
			d.gender(fieldPastGender, gender)
		}
	}
	return d.document
}

// canReuseDocument reports whether p can reuse the search document of its previous version. stored and register are p's
// encoded attributes and register.
//
// Most updates qualify, and save about a tenth of the cost of a streamed write. In return, a release that changes the
// format of documents cannot rely on updates to rebuild them.
func (p Person) canReuseDocument(stored, register []byte) bool {
	if p.Before.SameDocument == 0 || !bytes.Equal(register, p.RegisterBefore.Body) || p.isOutdated() {
		return false
	}
	if (Person{Body: p.Before.Body, Now: p.Now}).isOutdated() { // the update may have extended a period that had ended
		return false
	}
	was, err := attributesOf(p.Before)
	is, err2 := attributesOf(record.Record{Attributes: stored})
	return err == nil && err2 == nil && was.AccessStatus == is.AccessStatus &&
		fhir.EqualFieldsFunc(p.Before.Body, was.Outline, p.Body, is.Outline, indexedEqually)
}

// indexedEqually reports whether two values of a top-level field are indexed identically.
func indexedEqually(name, before, after []byte) bool {
	var was, is documentBuilder
	was.member(string(name), gjson.ParseBytes(before))
	is.member(string(name), gjson.ParseBytes(after))
	return bytes.Equal(was.document, is.document)
}

// addPostings adds the postings for a Patient's search document and status to its write.
func addPostings(w *record.Write) error {
	made := Profile().Postings(w.Document)
	w.Postings = slices.Grow(w.Postings, len(made))
	for _, p := range made {
		w.Postings = append(w.Postings, record.Posting(p))
	}
	standing, err := people.AccessStatusOf(record.Record{Attributes: w.Attributes})
	if standing.IsUnusual() {
		w.Postings = append(w.Postings, people.UnusualPosting(w.Key.Subject))
	}
	if standing.IsConcealed() {
		w.Postings = append(w.Postings, standing.ConcealedPosting(w.Key.Subject))
	}
	return err
}

type documentBuilder struct{ document index.Document }

// add adds a value unless it is already present.
func (d *documentBuilder) add(f index.Field, value string) {
	for have := range d.document.Values(f) {
		if have == value {
			return
		}
	}
	d.document = d.document.With(f, value)
}

// member indexes one top-level field of a Patient.
func (d *documentBuilder) member(name string, value gjson.Result) {
	switch name {
	case "birthDate":
		d.add(fieldBirth, compactDate(value.String()))
	case "gender":
		d.gender(fieldGender, value.String())
	case "deceasedDateTime":
		d.add(fieldDeath, compactDate(value.String()))
	case "name":
		each(value, d.name)
	case "address":
		each(value, func(a gjson.Result) { d.add(fieldPostcode, normalisePostcode(a.Get("postalCode").String())) })
	case "telecom":
		each(value, func(t gjson.Result) { d.telecom(t, fieldPhone, fieldEmail) })
	case "generalPractitioner":
		d.add(fieldPractice, normalise(value.Get("0.identifier.value").String()))
	case "managingOrganization":
		d.add(fieldOrganisation, normalise(value.Get("identifier.value").String()))
	case "meta":
		if code := value.Get("security.0.code").String(); code != "U" {
			d.add(fieldSecurity, normalise(code))
		}
	case "extension":
		each(value, d.extension)
	}
}

func (d *documentBuilder) gender(f index.Field, code string) {
	letter := genderLetter(code)
	d.add(f, letter)
	if isRareGender(letter) {
		d.add(fieldRareGender, letter)
	}
}

func isRareGender(letter string) bool { return letter != "" && letter != "m" && letter != "f" }

func (d *documentBuilder) extension(e gjson.Result) {
	if strings.HasSuffix(e.Get("url").String(), "/Extension-UKCore-NominatedPharmacy") {
		d.add(fieldPharmacy, normalise(e.Get("valueReference.identifier.value").String()))
	}
}

// name adds one of the Patient's names: old and maiden ones count as history.
func (d *documentBuilder) name(n gjson.Result) {
	switch n.Get("use").String() {
	case "old", "maiden":
		d.names(n, fieldPastFamily, fieldPastGiven)
	default:
		d.names(n, fieldFamily, fieldGiven)
	}
}

func (d *documentBuilder) names(n gjson.Result, familyField, givenField index.Field) {
	family := normalise(n.Get("family").String())
	d.add(familyField, family)
	d.add(familyField, index.NormalisePunctuation(family))
	d.sounds(fieldFamilySound, family)
	d.words(fieldFamilyWord, family)
	var names []string
	each(n.Get("given"), func(g gjson.Result) {
		if name := normalise(g.String()); name != "" {
			names = append(names, name)
		}
	})
	given := clipTo(maxGivenBytes, strings.Join(names, givenSeparator))
	if given == "" {
		return
	}
	d.add(givenField, given)
	d.add(givenField, clipTo(maxGivenBytes, strings.Join(normaliseNames(names), givenSeparator)))
	first, _, _ := strings.Cut(given, givenSeparator)
	called := first
	if i := strings.IndexAny(first, " -"); i > 0 {
		called = first[:i]
	}
	d.sounds(fieldGivenSound, called)
	if called != first {
		d.sounds(fieldMoreGivenSound, first)
	}
	for name := range strings.SplitSeq(given, givenSeparator) {
		d.words(fieldGivenWord, name)
		for word := range strings.FieldsFuncSeq(name, betweenWords) {
			if word != called { // already indexed
				d.sounds(fieldMoreGivenSound, word)
			}
		}
	}
}

// sounds adds the phonetic codes of a name. fieldMoreGivenSound omits those already in fieldGivenSound.
func (d *documentBuilder) sounds(f index.Field, name string) {
	for _, code := range index.PhoneticCodes(name) {
		if f != fieldMoreGivenSound || !hasValue(d.document, fieldGivenSound, code) {
			d.add(f, code)
		}
	}
}

// words adds the folded forms of a name and of its words, where they differ from the original.
func (d *documentBuilder) words(f index.Field, name string) {
	if word := withoutSpaces(index.Fold(name)); word != name {
		d.add(f, word)
	}
	for word := range strings.FieldsFuncSeq(name, betweenWords) {
		if folded := withoutSpaces(index.Fold(word)); folded != word {
			d.add(f, folded)
		}
	}
}

func (d *documentBuilder) telecom(t gjson.Result, phone, email index.Field) {
	switch t.Get("system").String() {
	case "phone":
		number := normalise(t.Get("value").String())
		d.add(phone, number)
		d.add(phone, normalisePhone(number))
	case "email":
		d.add(email, normalise(t.Get("value").String()))
	}
}

// normaliseNames normalises the apostrophes, dashes and spaces in names.
func normaliseNames(names []string) []string {
	all := make([]string, 0, len(names))
	for _, name := range names {
		if name = index.NormalisePunctuation(name); name != "" {
			all = append(all, name)
		}
	}
	return all
}

// each calls f for each element of a JSON array. It ignores other values.
func each(list gjson.Result, f func(gjson.Result)) {
	if !list.IsArray() {
		return
	}
	list.ForEach(func(_, item gjson.Result) bool {
		f(item)
		return true
	})
}

// normalise normalises a value for comparison: lower case, NFC, and no control characters or surrounding spaces. It keeps
// diacritics, which only a fuzzy search ignores.
//
// It also composes before lowering, because İ loses its dot only in the composed form.
func normalise(s string) string {
	if ascii(s) {
		return clip(strings.ToLower(strings.TrimSpace(s)))
	}
	s = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return -1
		}
		return unicode.ToLower(r)
	}, norm.NFC.String(s))
	return clip(strings.TrimSpace(norm.NFC.String(s)))
}

// ascii reports whether s is printable ASCII throughout.
func ascii(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}

// clip shortens s to maxValueBytes at a character boundary.
func clip(s string) string { return clipTo(maxValueBytes, s) }

func clipTo(most int, s string) string {
	if len(s) <= most {
		return s
	}
	end := most
	for end > 0 && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end]
}

// normalisePostcode is like [normalise], but removes all spaces.
func normalisePostcode(s string) string {
	return strings.Join(strings.Fields(normalise(s)), "")
}

// compactDate converts a FHIR date or dateTime to YYYYMMDD, or to a prefix of that for a partial date.
func compactDate(s string) string {
	date, _, _ := strings.Cut(s, "T")
	return clip(strings.ReplaceAll(normalise(date), "-", ""))
}

// genderLetter is the first letter of a gender code: m, f, o or u.
func genderLetter(code string) string {
	code = normalise(code)
	return code[:min(1, len(code))]
}
