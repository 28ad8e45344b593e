package demographics

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/index"
	"vertebra/storage/record"
)

// MaxCreateBytes bounds the body of a create and of a birth notification.
const MaxCreateBytes = 256 << 10

// Newcomer is a person who is to be created: validated, and not yet anybody.
type Newcomer struct {
	// patient is what will be stored, without what makes it somebody: id, identifier,
	// meta and object ids.
	patient *fhir.Value
	// The identity, in the form that documents have: given is all given names of the name.
	family, given, gender, birth, postcode string
	// newborn: the duplicates are told as those of a birth are; mother is then known.
	newborn, ignorePotential bool
	mother                   fhir.Number
	// security is how restricted the person begins.
	security people.Security
	// notification is what is told of a birth beside the Patient.
	notification fact.Notification
}

// ParseCreate reads the body of POST /Patient. now is cluster time: nobody is born
// after it. Errors are the issues of contract 1.10, in its order.
func ParseCreate(body []byte, now time.Time) (Newcomer, error) {
	v, err := parseCreateBody(body)
	if err != nil {
		return Newcomer{}, err
	}
	f := form{patient: v, now: now, extensions: []string{extensionNHSLanguage, extensionPreference}}
	if err := f.check(); err != nil {
		return Newcomer{}, err
	}
	return newNewcomer(f), nil
}

// parseCreateBody reads JSON that has to be an object.
func parseCreateBody(body []byte) (*fhir.Value, error) {
	if len(body) > MaxCreateBytes {
		return nil, issues.InvalidCreate("the body is too large")
	}
	v, err := fhir.ParseJSON(body)
	if err != nil {
		return nil, issues.InvalidCreate("the body is not valid JSON: " + err.Error())
	}
	if !isObject(v) {
		return nil, issues.InvalidCreate("the body is not a JSON object")
	}
	canonicalURLs(v)
	return v, nil
}

// newNewcomer makes what will be stored of a checked form: only what contract 1.10
// says is kept.
func newNewcomer(f form) Newcomer {
	name := f.patient.Get("name").At(0)
	addresses := f.patient.Get("address").List()
	home := ofUse(addresses, "home")
	if home == nil {
		home = addresses[0]
	}
	n := Newcomer{
		patient:  storedForm(f),
		family:   plain(name.Get("family").Str()),
		gender:   genderLetter(f.patient.Get("gender").Str()),
		birth:    compactDate(f.patient.Get("birthDate").Str()),
		postcode: plainPostcode(home.Get("postalCode").Str()),
	}
	var given []string
	for _, g := range name.Get("given").List() {
		if g := plain(g.Str()); g != "" {
			given = append(given, g)
		}
	}
	n.given = clip(strings.Join(given, givenSeparator))
	switch f.patient.Get("meta").Get("security").At(0).Get("code").Str() { // what else may stand there restricts nobody
	case "R":
		n.security = people.Restricted
	case "V":
		n.security = people.VeryRestricted
	}
	return n
}

// Mother returns the mother of a newborn, false for anybody else. How restricted she is decides As.
func (n Newcomer) Mother() (fhir.Number, bool) { return n.mother, n.mother != "" }

// As is the newcomer at least as restricted as that.
func (n Newcomer) As(security people.Security) Newcomer {
	n.security = n.security.Stricter(security)
	return n
}

func storedForm(f form) *fhir.Value {
	stored := fhir.NewObject()
	today := fhir.BritishTime(f.now).Format(time.DateOnly)
	tidyPrefixes(f.patient.Get("name").At(0).Get("prefix"))
	stored.Set("name", cleanList(f.patient.Get("name"), today, "use", "period", "given", "family", "prefix", "suffix"))
	stored.Set("gender", f.patient.Get("gender"))
	stored.Set("birthDate", f.patient.Get("birthDate"))
	if order := f.patient.Get("multipleBirthInteger"); order != nil {
		stored.Set("multipleBirthInteger", order)
	}
	stored.Set("address", cleanList(f.patient.Get("address"), today, "use", "period", "text", "line", "postalCode", "extension"))
	for _, list := range []struct {
		name    string
		members []string
	}{
		{"telecom", []string{"period", "system", "value", "use", "extension"}},
		{"contact", []string{"period", "relationship", "telecom"}},
	} {
		if items := cleanList(f.patient.Get(list.name), today, list.members...); len(items.Items) > 0 {
			stored.Set(list.name, items)
		}
	}
	kept := fhir.NewArray()
	for _, e := range f.patient.Get("extension").List() {
		if e = f.keptExtension(e); e != nil {
			kept.Items = append(kept.Items, e)
		}
	}
	if len(kept.Items) > 0 {
		stored.Set("extension", kept)
	}
	return stored
}

// cleanList copies the members of each item that are kept, without blank strings
// and empty lists, and with a period that starts today where there is none.
func cleanList(list *fhir.Value, today string, members ...string) *fhir.Value {
	kept := &fhir.Value{Kind: fhir.KindArray}
	for _, item := range list.List() {
		one := fhir.NewObject()
		for _, m := range members {
			if v := cleanValue(item.Get(m)); v != nil {
				one.Set(m, v)
			}
		}
		if one.Get("period") == nil {
			one.Set("period", fhir.Object("start", today))
		}
		kept.Items = append(kept.Items, one)
	}
	return kept
}

// cleanValue copies v without what says nothing, however deep: nulls, blank strings, and what holds
// nothing else; nil when nothing is left.
func cleanValue(v *fhir.Value) *fhir.Value {
	if absent(v) {
		return nil
	}
	kept := &fhir.Value{Kind: v.Kind, Text: v.Text}
	for _, item := range v.Items {
		if item = cleanValue(item); item != nil {
			kept.Items = append(kept.Items, item)
		}
	}
	for _, p := range v.Properties {
		if value := cleanValue(p.Value); value != nil {
			kept.Properties = append(kept.Properties, fhir.Property{Name: p.Name, Value: value})
		}
	}
	if len(kept.Items)+len(kept.Properties) == 0 && (isArray(v) || isObject(v)) {
		return nil
	}
	return kept
}

// keptExtension returns what is kept of an extension; nil when it is not one of those, or says nothing.
func (f form) keptExtension(e *fhir.Value) *fhir.Value {
	if !slices.Contains(f.extensions, e.Get("url").Str()) {
		return nil
	}
	e = e.Clone()
	if place := e.Get("valueAddress"); place != nil { // of birth (1.8)
		place.Properties = slices.DeleteFunc(place.Properties, func(p fhir.Property) bool { return p.Name != "city" && p.Name != "district" && p.Name != "country" })
	}
	if e = cleanValue(e); len(e.Properties) < 2 {
		return nil
	}
	return e
}

// maxDuplicates bounds whom a create is compared with. Two would do for the answer, but each number that
// was merged into the next is found as somebody: that they are one, or nobody to be told of, MayBe says.
const maxDuplicates = 20

// DuplicateQuery finds the people whom the newcomer may be: same family name,
// gender, birth date and postcode (contract 1.10), and no clearly different given names: twins have all the
// rest in common. A score of 1 is that; a birth
// finds more, see potentialFit.
func (n Newcomer) DuplicateQuery() index.Query {
	s := Search{family: n.family, birth: dateRange{n.birth, n.birth}}
	any := s.exactCandidates()
	if sounds := index.Sound(n.family); len(sounds) > 0 { // however its apostrophes and hyphens were written
		any = append(any, []index.Criterion{equals(fieldFamilySound, sounds...), s.bornIn()})
	}
	if n.newborn {
		s.fuzzy = true
		any = newMatcher(s).fuzzyCandidates()
	}
	// The newcomer's identity is all that duplicates are found by.
	args := index.Document{}.With(argAsks, asksDuplicates).With(argFamily, n.family).With(argGiven, n.given).
		With(argGender, n.gender).With(argBirthLow, n.birth).With(argPostcode, n.postcode).
		With(argNewborn, onOff(n.newborn)).With(argIgnorePotential, onOff(n.ignorePotential))
	return index.Query{Profile: Profile(), Any: any, Check: n.duplicateCheck(), Limit: maxDuplicates, Name: QueryName, Args: args}
}

func (n Newcomer) duplicateCheck() func(index.Document) (index.Match, bool) {
	asked := newSounded(n.family)
	called := newMatcher(Search{given: []string{n.given}, fuzzy: true})
	return func(d index.Document) (index.Match, bool) {
		if d.First(fieldBirth) != n.birth || !hasValue(d, fieldGender, n.gender) || !n.livesWhere(d, called) {
			return index.Match{}, false
		}
		fit := 0.0
		for family := range d.Values(fieldFamily) {
			fit = max(fit, n.potentialFit(d, family, &asked))
		}
		return index.Match{Of: d.First(fieldOf), Score: fit}, fit > 0
	}
}

// potentialFit is 1 for the same family name. Of a newborn it is 1 only when the given
// names are the same too, since twins share all the rest, and never while there are none; what
// is like a birth otherwise, or sounds alike, is a potential match that a caller may ignore.
func (n Newcomer) potentialFit(d index.Document, family string, asked *sounded) float64 {
	calledSo := false // as far as a travelling query has the given names
	for given := range d.Values(fieldGiven) {
		calledSo = calledSo || n.given != "" && clip(given) == n.given
	}
	switch {
	case sameFamily(family, n.family) && (!n.newborn || calledSo):
		return 1
	case !n.newborn || n.ignorePotential:
		return 0
	}
	return min(asked.fits(family, index.Fold(family)), fitFolded)
}

// livesWhere reports whether the person of a document lives where the newcomer does. Of a
// restricted person that is never told, or whoever knows a name and a birth date could ask by
// trying postcodes: such a one is taken for the newcomer wherever it lives, unless it is called
// otherwise. By the family name alone nobody else of that name and day could be created, and all
// of them were answered with the restricted person's number. A newborn may have no name yet.
//
// What a very restricted person is called is hidden too, and told only to who names it whole, as by a
// search: by whether an initial may be created it could be guessed letter by letter.
func (n Newcomer) livesWhere(d index.Document, called *matcher) bool {
	if d.First(fieldSecurity) == "" {
		return hasValue(d, fieldPostcode, n.postcode) && (n.newborn || n.mayBeCalled(d, called))
	}
	if n.newborn || n.given == "" || d.First(fieldGiven) == "" {
		return true
	}
	first, _, _ := strings.Cut(n.given, givenSeparator)
	for given := range d.Values(fieldGiven) {
		if documentSecurity(d) == people.VeryRestricted {
			if have, _, _ := strings.Cut(clip(given), givenSeparator); have == first {
				return true
			}
		} else if fit, _ := called.givenFit(given); fit > 0 {
			return true
		}
	}
	return false
}

// MayBe reports whether somebody whom the DuplicateQuery found may be the newcomer. What was recorded
// under a number that was merged into a restricted person's has nothing to hide, and a postcode that
// finds somebody there tells where that person lives: so it is asked again of the person's own record.
// Nobody is one whose number was withdrawn, with those that were merged into it.
func (n Newcomer) MayBe(h Hit) (bool, error) {
	standing, err := people.StandingOf(h.Record)
	if err != nil || standing.Status.State == people.Invalidated {
		return false, err
	}
	if standing.Security == people.Unrestricted {
		return true, nil
	}
	_, may := n.duplicateCheck()(PersonDocument(Person{Number: fhir.Number(h.Match.Of), Body: h.Record.Body}))
	return may, nil
}

// hasValue reports whether the field has that value, or none when value is "".
func hasValue(d index.Document, f index.Field, value string) bool {
	if value == "" {
		return d.First(f) == ""
	}
	for v := range d.Values(f) {
		if v == value {
			return true
		}
	}
	return false
}

// Duplicates returns the issue that answers a create whose search found somebody
// (SINGLE_MATCH or MULTIPLE_MATCHES), or nil. The claim's own number is nobody else:
// an earlier attempt of the same request created it.
func Duplicates(hits []index.Match, claim Claim) error {
	others := map[string]bool{}
	for _, h := range hits {
		if h.Of != string(claim.Number) {
			others[h.Of] = true
		}
	}
	switch len(others) {
	case 0:
		return nil
	case 1:
		for number := range others {
			return singleMatch(number)
		}
	}
	return issues.NewIssue(issues.CodeMultipleMatches, "Unable to create new patient. Multiple matches found for supplied demographic data.")
}

func singleMatch(number string) error {
	return issues.NewIssue(issues.CodeSingleMatch, "Unable to create new patient. NHS number "+number+" found for supplied demographic data.")
}

// Creation is how a person is created, beyond who it is.
type Creation struct {
	Claim   Claim
	Request record.RequestID
	// Caller is who asks: a repeated request is answered with what the caller may see by now.
	Caller access.Caller
	// Now is cluster time.
	Now time.Time
	// NewID makes object ids: eight upper-case hexadecimal digits. It may repeat itself.
	NewID func() string
	// NotificationID is the UUID that answers a birth notification; unused otherwise.
	NotificationID string
}

// createBefore is the part of ClaimHold in which the person may be created; the rest
// is for the mutation to be applied before anybody takes the claim over.
const createBefore = ClaimHold / 2

// Create decides the creation of the newcomer under the claim's number, after the
// search for duplicates found nobody. It answers 201 with the Patient.
//
// Errors: ErrNumberTaken when the number is somebody's or was refused;
// *ClaimHeldError when the claim has too little time left, upon which it is taken
// again. When an earlier attempt of the same request created the person, the answer
// is that person and the mutation is empty.
func Create(tx *txn.Tx, n Newcomer, c Creation) (fhir.Answer, error) {
	if c.Claim.Until.Sub(c.Now) < createBefore {
		return fhir.Answer{}, &ClaimHeldError{Until: c.Claim.Until}
	}
	subject := record.Subject(c.Claim.Number)
	patient := record.Key{Subject: subject, Table: record.Demographics}
	mark, marked, err := tx.Get(originKey(c.Claim.Number))
	if err != nil {
		return fhir.Answer{}, err
	}
	_, found, err := tx.Get(patient)
	if err != nil {
		return fhir.Answer{}, err
	}
	if made, ok := decodeOrigin(mark.Body); found && ok && made.request == c.Request {
		return n.createdBefore(tx, made, c)
	}
	if found || marked {
		return fhir.Answer{}, ErrNumberTaken
	}
	body := n.body(c)
	writes, err := PersonWrites(Person{Number: c.Claim.Number, Version: 1, Body: body})
	if err != nil {
		return fhir.Answer{}, err
	}
	writes = append(writes, record.Write{Key: originKey(c.Claim.Number), Version: 1, Body: n.origin(c).encode()})
	if n.mother != "" {
		writes = append(writes, n.motherWrite(c))
	}
	events, err := n.facts(c.Claim.Number)
	if err != nil {
		return fhir.Answer{}, err
	}
	stored := record.Record{Key: patient, Version: 1, Attributes: writes[0].Attributes, Body: body}
	shown, err := View(c.Caller, stored, stored) // as a repeated request is answered
	if err != nil {
		return fhir.Answer{}, err
	}
	tx.BlindWrite(writes...)
	tx.Emit(events...)
	tx.SetOutcome(c.Request, record.Outcome{Status: 201, Version: 1, Subject: subject, Note: []byte(n.origin(c).notification)})
	return n.answer(c, shown), nil
}

// createdBefore answers a request that has created the person already. Much may have happened to
// the person since, so this is a read like any other.
func (n Newcomer) createdBefore(r record.Reader, made origin, c Creation) (fhir.Answer, error) {
	now, err := ReadRetained(r, c.Caller, c.Claim.Number)
	var merged *people.SupersededError
	if errors.As(err, &merged) {
		err = singleMatch(string(merged.By))
	}
	if err != nil {
		return fhir.Answer{}, err
	}
	c.NotificationID = made.notification
	answer := n.answer(c, now.Body)
	answer.Version = now.Version
	return answer, nil
}

func (n Newcomer) origin(c Creation) origin {
	o := origin{request: c.Request}
	if n.newborn {
		o.notification = c.NotificationID
	}
	return o
}

func (n Newcomer) answer(c Creation, body []byte) fhir.Answer {
	a := fhir.Answer{Status: 201, Version: 1, Body: body}
	if n.newborn {
		a.Header = map[string]string{NotificationHeader: c.NotificationID}
	}
	return a
}

// body is the stored Patient: the newcomer with a number and ids.
func (n Newcomer) body(c Creation) []byte {
	ids := objectIDs{next: c.NewID, used: map[string]bool{}}
	const status = "UKCore-NHSNumberVerificationStatus"
	verified := fhir.Object("system", "https://fhir.hl7.org.uk/CodeSystem/"+status,
		"version", "1.0.0", "code", "01", "display", "Number present and verified")
	identifier := newIdentifier(people.NumberSystem, string(c.Claim.Number))
	identifier.Set("extension", fhir.Array(fhir.Object("url", "https://fhir.hl7.org.uk/StructureDefinition/Extension-"+status,
		"valueCodeableConcept", fhir.Object("coding", fhir.Array(verified)))))
	p := fhir.Object("resourceType", "Patient", "id", string(c.Claim.Number), "identifier", fhir.Array(identifier),
		"meta", fhir.Object("versionId", "1", "security", securityLabel(n.security.Stricter(people.Unrestricted))))
	for _, m := range n.patient.Clone().Properties {
		switch m.Name {
		case "name", "address", "telecom", "contact":
			for _, item := range m.Value.Items {
				item.SetFirst("id", fhir.NewString(ids.make()))
			}
		}
		p.Set(m.Name, m.Value)
	}
	return p.JSON()
}

// objectIDs makes ids that are unique within one patient.
type objectIDs struct {
	next func() string
	used map[string]bool
	made int
}

// make draws an id; a source that only repeats itself is helped out by counting.
func (ids *objectIDs) make() string {
	const draws = 8
	id := ids.next()
	for n := 0; ids.used[id] && n < draws; n++ {
		id = ids.next()
	}
	for ids.used[id] {
		ids.made++
		id = strings.ToUpper(strconv.FormatUint(0x10000000+uint64(ids.made), 16))
	}
	ids.used[id] = true
	return id
}
