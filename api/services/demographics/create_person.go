package demographics

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/fhir/ignored"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// MaxCreateBytes bounds the body of a create and of a birth notification.
const MaxCreateBytes = 256 << 10

// NewPatient is a validated patient who has no NHS number yet.
type NewPatient struct {
	// patient is the resource to store, without id, identifier, meta and object IDs.
	patient *fhir.Value
	// The identity, normalised as in search documents. given holds all given names.
	family, given, gender, birth, postcode string
	// newborn selects the duplicate rules for births, and means that mother is set.
	newborn, ignorePotential bool
	mother                   fhir.Number
	birthOrder               int
	// motherPatient is the mother's Patient in a birth notification.
	motherPatient *fhir.Value
	// If set, secondMother is the error for another NHS number that the notification gives the mother.
	secondMother error
	// security is the initial confidentiality.
	security people.Security
	// notification holds the details for the birth event that the Patient lacks.
	notification fact.Notification
	// ignoredFields holds the paths of the request's fields that are neither stored nor published.
	ignoredFields []string
}

// IgnoredFields returns the paths of the request's fields that have no effect.
func (n NewPatient) IgnoredFields() []string { return n.ignoredFields }

// ParseCreate parses and validates the body of POST /Patient. The birth date must not be after now.
func ParseCreate(body []byte, now time.Time) (NewPatient, error) {
	v, err := parseCreateBody(body)
	if err != nil {
		return NewPatient{}, err
	}
	f := form{patient: v, now: now, extensions: []string{extensionNHSLanguage, extensionPreference}}
	if err := f.check(); err != nil {
		return NewPatient{}, err
	}
	usage := ignored.Usage{}
	death, err := f.death(usage)
	if err != nil {
		return NewPatient{}, err
	}
	n := newPatientFrom(f, death, usage)
	n.ignoredFields = usage.Fields("Patient", v)
	return n, nil
}

// parseCreateBody parses a JSON object and canonicalises its extension URLs.
func parseCreateBody(body []byte) (*fhir.Value, error) {
	if len(body) > MaxCreateBytes {
		return nil, issues.InvalidCreate(fmt.Sprintf("the body is too large: the limit is %d bytes", MaxCreateBytes))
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

// newPatientFrom extracts the stored fields and the identity from a validated form, and marks the stored fields as
// used.
func newPatientFrom(f form, death newDeath, usage ignored.Usage) NewPatient {
	name := f.patient.Get("name").At(0)
	addresses := f.patient.Get("address").List()
	home := ofUse(addresses, "home")
	if home == nil {
		home = addresses[0]
	}
	n := NewPatient{
		patient:  storedForm(f),
		family:   normalise(name.Get("family").Str()),
		gender:   genderLetter(f.patient.Get("gender").Str()),
		birth:    compactDate(f.patient.Get("birthDate").Str()),
		postcode: normalisePostcode(home.Get("postalCode").Str()),
	}
	if order := f.patient.Get("multipleBirthInteger"); order != nil {
		n.birthOrder, _ = strconv.Atoi(order.Text) // the form has validated it
	}
	var given []string
	for _, g := range name.Get("given").List() {
		if g := normalise(g.Str()); g != "" {
			given = append(given, g)
		}
	}
	n.given = clip(strings.Join(given, givenSeparator))
	usage.Keep(f.patient, n.patient)
	usage.Use(f.patient.Get("resourceType"))
	f.withDeath(n.patient, death)
	label := f.patient.Get("meta").Get("security").At(0)
	switch label.Get("code").Str() {
	case "U":
	case "R":
		n.security = people.Restricted
	case "V":
		n.security = people.VeryRestricted
	default: // also unrestricted
		return n
	}
	usage.Use(label)
	return n
}

// Mother returns the NHS number of a newborn's mother. Pass her confidentiality to [NewPatient.WithSecurity].
func (n NewPatient) Mother() (fhir.Number, bool) { return n.mother, n.mother != "" }

// WithSecurity returns a copy of n that has at least the given confidentiality.
func (n NewPatient) WithSecurity(security people.Security) NewPatient {
	n.security = n.security.Stricter(security)
	return n
}

func storedForm(f form) *fhir.Value {
	stored := fhir.NewObject()
	today := calendar.DayOf(f.now).String()
	normalisePrefixes(f.patient.Get("name").At(0).Get("prefix"))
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

// cleanList copies the listed fields of each item, without empty values. An item without a period gets one that starts
// today.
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

// cleanValue returns a deep copy of v without nulls, blank strings and empty containers, or nil if nothing remains.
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

// keptExtension returns the stored form of an extension, or nil if it is unsupported or empty.
func (f form) keptExtension(e *fhir.Value) *fhir.Value {
	if !slices.Contains(f.extensions, e.Get("url").Str()) {
		return nil
	}
	e = e.Clone()
	if place := e.Get("valueAddress"); place != nil { // the place of birth
		place.Properties = slices.DeleteFunc(place.Properties, func(p fhir.Property) bool { return p.Name != "city" && p.Name != "district" && p.Name != "country" })
	}
	if e = cleanValue(e); len(e.Properties) < 2 {
		return nil
	}
	return e
}

// Creation holds the request-specific inputs of Create.
type Creation struct {
	Claim   Claim
	Request record.RequestID
	// Caller determines how the response is redacted.
	Caller access.Caller
	// Now is cluster time.
	Now time.Time
	// NewID returns an object ID of eight upper-case hexadecimal digits, which need not be unique.
	NewID func() string
	// NotificationID is the UUID returned for a birth notification.
	NotificationID string
}

// Create stores a new patient under the claim's number, and returns the 201 response. The caller must have searched for
// duplicates first. If an earlier attempt of the same request created the patient, Create returns that patient and
// writes nothing.
//
// It returns ErrNumberTaken if the number is in use or blocked.
func Create(tx *txn.Tx, n NewPatient, c Creation) (fhir.Response, error) {
	subject := record.Subject(c.Claim.Number)
	patient := record.Key{Subject: subject, Table: record.Demographics}
	mark, marked, err := tx.Get(originKey(c.Claim.Number))
	if err != nil {
		return fhir.Response{}, err
	}
	_, found, err := tx.Get(patient)
	if err != nil {
		return fhir.Response{}, err
	}
	if made, ok := decodeOrigin(mark.Body); found && ok && made.request == c.Request {
		return n.replayCreation(tx, made, c)
	}
	if found || marked {
		return fhir.Response{}, ErrNumberTaken
	}
	body := n.body(c)
	writes, err := PersonWrites(Person{Number: c.Claim.Number, Version: 1, Body: body})
	if err != nil {
		return fhir.Response{}, err
	}
	writes = append(writes, record.Write{Key: originKey(c.Claim.Number), Version: 1, Body: n.origin(c).encode()})
	if n.mother != "" {
		writes = append(writes, n.motherWrite(c))
	}
	events, err := n.facts(c.Claim.Number)
	if err != nil {
		return fhir.Response{}, err
	}
	stored := record.Record{Key: patient, Version: 1, Attributes: writes[0].Attributes, Body: body}
	shown, err := view(c.Caller, stored, stored) // redacted as for a retry
	if err != nil {
		return fhir.Response{}, err
	}
	tx.BlindWrite(writes...)
	tx.Emit(events...)
	tx.SetOutcome(c.Request, record.Outcome{Status: 201, Version: 1, Subject: subject, Note: []byte(n.origin(c).notification)})
	return n.response(c, shown), nil
}

// replayCreation returns the response to a retry. The patient may have been restricted or merged since, so it reads the
// current record normally.
func (n NewPatient) replayCreation(r record.Reader, made origin, c Creation) (fhir.Response, error) {
	now, err := ReadSurvivor(r, c.Caller, c.Claim.Number)
	var merged *people.SupersededError
	if errors.As(err, &merged) {
		err = singleMatch(string(merged.By))
	}
	if err != nil {
		return fhir.Response{}, err
	}
	c.NotificationID = made.notification
	resp := n.response(c, now.Body)
	resp.Version = now.Version
	return resp, nil
}

func (n NewPatient) origin(c Creation) origin {
	o := origin{request: c.Request}
	if n.newborn {
		o.notification = c.NotificationID
	}
	return o
}

func (n NewPatient) response(c Creation, body []byte) fhir.Response {
	a := fhir.Response{Status: 201, Version: 1, Body: body}
	if n.newborn {
		a.Header = map[string]string{NotificationHeader: c.NotificationID}
	}
	return a
}

// body returns the Patient to store, with its NHS number and object IDs.
func (n NewPatient) body(c Creation) []byte {
	ids := objectIDs{next: c.NewID, used: map[string]bool{}}
	identifier := people.VerifiedIdentifier(c.Claim.Number)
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

// objectIDs generates IDs that are unique within one patient.
type objectIDs struct {
	next func() string
	used map[string]bool
	made int
}

// make returns an unused ID. It falls back to a counter if the source keeps repeating itself.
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
