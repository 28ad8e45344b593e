package deaths

import (
	"bytes"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"vertebra/api/fhir"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
)

// The two event types, and the prefix of a registration number.
const (
	keyRegistered = "https://vocab.account.gov.uk/v1/deathRegistered"
	keyUpdated    = "https://vocab.account.gov.uk/v1/deathRegistrationUpdated"
	numberPrefix  = "urn:fdc:gro.gov.uk:2023:death:"
)

// The update reasons that are not corrections.
const (
	updateCancelled = "cancelled"
	updateRestored  = "cancellation_removed"
)

const (
	maxBodyBytes = 64 << 10
	// clockSlack is how far a registrar's clock may be ahead.
	clockSlack = 5 * time.Minute
)

// event is a validated event from a registrar.
type event struct {
	id, number string
	at         time.Time
	// update is the reason of an update; empty for deathRegistered.
	update string
	// deathDate is a FHIR date, or empty.
	deathDate string
	// subject is the original JSON, and details are the parts used for matching.
	subject []byte
	details matching.Details
}

// parseObject parses a request body that must be a JSON object.
func parseObject(body []byte) (*fhir.Value, error) {
	if len(body) > maxBodyBytes {
		return nil, errorCodes.Coded(413, "too-long", "INVALID_VALUE", "Invalid value", "The body must have at most 64 KiB")
	}
	v, err := fhir.ParseJSON(bytes.TrimPrefix(body, []byte("\ufeff")))
	if err != nil {
		return nil, errorCodes.Malformed(err)
	}
	if v.Kind != fhir.KindObject {
		return nil, errorCodes.BadValue("The body must be a JSON object")
	}
	return v, nil
}

// parseEvent parses an event. An error names the first invalid field.
func parseEvent(body []byte, now time.Time) (e event, err error) {
	v, err := parseObject(body)
	if err != nil {
		return e, err
	}
	registered, updated := v.Get("events").Get(keyRegistered), v.Get("events").Get(keyUpdated)
	in, timeName := registered, "deathRegistrationTime"
	if updated != nil {
		in, timeName = updated, "recordUpdateTime"
	}
	if (registered == nil) == (updated == nil) || in.Kind != fhir.KindObject {
		return e, service.BadField("events", "must have one object, under "+keyRegistered+" or "+keyUpdated)
	}
	if e.id = v.Get("jti").Str(); e.id == "" || utf8.RuneCountInString(e.id) > 100 {
		return e, service.BadField("jti", "must be a string of 1 to 100 characters")
	}
	var prefixed bool
	if e.number, prefixed = strings.CutPrefix(in.Get("deathRegistration").Str(), numberPrefix); !prefixed || !isNumber(e.number) {
		return e, service.BadField("events.deathRegistration", "must be "+numberPrefix+" and 1 to 18 digits")
	}
	at, ok := fhir.ParseDateTime(in.Get(timeName).Str())
	if e.at = at.Time; !ok || at.Offset == "" || e.at.Year() < 1 || e.at.After(now.Add(clockSlack)) {
		return e, service.BadField("events."+timeName, "must be an instant with its zone, at most 5 minutes ahead")
	}
	if updated != nil {
		reasons := []string{"formal_correction", "quality_assurance", "typographical", updateCancelled, updateRestored}
		if e.update = in.Get("deathRegistrationUpdateReason").Str(); !slices.Contains(reasons, e.update) {
			return e, service.BadField("events.deathRegistrationUpdateReason", "must be one of "+strings.Join(reasons, ", "))
		}
	}
	const deathField = "events.deathDate.value"
	if e.deathDate, err = parseDate(in.Get("deathDate"), deathField, now); err != nil {
		return e, err
	}
	subject := in.Get("subject")
	if birth, err := parseDate(subject.Get("birthDate").At(0), "", now); err == nil && people.DiedBeforeBirth(birth, e.deathDate) {
		return e, service.BadField(deathField, "must not be before the birth date")
	}
	if e.details, err = parseSubject(subject, now); err != nil {
		return e, err
	}
	e.subject = subject.JSON()
	return e, nil
}

// isNumber reports whether text is a registration number.
func isNumber(text string) bool {
	return text != "" && len(text) <= 18 && strings.Trim(text, "0123456789") == ""
}

// isPresent reports whether a field is present and not null.
func isPresent(v *fhir.Value) bool { return v != nil && v.Kind != fhir.KindNull }

// parseDate returns the date in an object's value field, or "" if there is none.
func parseDate(holder *fhir.Value, field string, now time.Time) (string, error) {
	value := holder.Get("value")
	if !isPresent(holder) || holder.Kind == fhir.KindObject && !isPresent(value) {
		return "", nil
	}
	// A registration gives no time of death, so both of its dates have the form of a birth date.
	switch fault, _ := people.CheckLifeDates(value.Str(), "", now); {
	case value.Str() == "" || fault == people.DateMalformed:
		return "", service.BadField(field, "must be yyyy-mm-dd, yyyy-mm, yyyy or null")
	case fault == people.DateInFuture:
		return "", service.BadField(field, "must not be in the future")
	}
	return value.Str(), nil
}

// parseSubject parses the details of the deceased.
func parseSubject(subject *fhir.Value, now time.Time) (d matching.Details, err error) {
	for _, name := range subject.Get("name").List() {
		var n matching.Name
		for _, part := range name.Get("nameParts").List() {
			text := strings.TrimSpace(part.Get("value").Str())
			switch kind := part.Get("type").Str(); {
			case kind == "GivenName" && n.Given == "":
				n.Given = text
			case kind == "GivenName":
				n.Further = strings.TrimSpace(n.Further + " " + text)
			case kind == "FamilyName": // a name of several words may come in several parts
				n.Family = strings.TrimSpace(n.Family + " " + text)
			}
		}
		d.Names = append(d.Names, n)
	}
	if len(d.Names) == 0 || len(d.Names) > matching.MaxNames || d.Names[0] == (matching.Name{}) {
		return d, service.BadField("events.subject.name", "must be 1 to 10 names, the first with a FamilyName or a GivenName")
	}
	// first returns the first item of a list. For any other JSON type, it returns a value that fails every check below.
	first := func(member string) *fhir.Value {
		if list := subject.Get(member); isPresent(list) && list.Kind != fhir.KindArray {
			return fhir.NewArray()
		}
		return subject.Get(member).At(0)
	}
	if d.Birth, err = parseDate(first("birthDate"), "events.subject.birthDate[0].value", now); err != nil {
		return d, err
	}
	switch sex := first("sex"); {
	case sex.Str() == "Male", sex.Str() == "Female":
		d.Gender = strings.ToLower(sex.Str())
	case isPresent(sex) && sex.Str() != "Indeterminate":
		return d, service.BadField("events.subject.sex[0]", "must be Male, Female or Indeterminate")
	}
	address := first("address")
	postcode := address.Get("postalCode")
	if isPresent(address) && address.Kind != fhir.KindObject || isPresent(postcode) && postcode.Kind != fhir.KindString {
		return d, service.BadField("events.subject.address[0].postalCode", "must be a string")
	}
	d.Postcode = postcode.Str()
	if number := subject.Get("nhsNumber"); isPresent(number) {
		var valid bool
		if d.Number, valid = fhir.ReadNumber(number.Str()); !valid {
			return d, service.BadField("events.subject.nhsNumber", notANumber)
		}
	}
	return d, nil
}

const notANumber = "must be a string of ten digits with the right check digit"

// resolution is the back office's resolution of a registration.
type resolution struct {
	// Person is empty if the registration was dismissed.
	Person       fhir.Number `json:"nhsNumber,omitempty"`
	Note         string      `json:"note,omitempty"`
	User         string      `json:"user"`
	Organisation string      `json:"organisation"`
	At           time.Time   `json:"at"`
}

// parseResolution reads the body of a resolution.
func parseResolution(body []byte) (v resolution, err error) {
	sent, err := parseObject(body)
	if err != nil {
		return v, err
	}
	number, dismiss, note := sent.Get("nhsNumber"), sent.Get("dismiss"), sent.Get("note")
	if isPresent(dismiss) && dismiss.Kind != fhir.KindBool {
		return v, service.BadField("dismiss", "must be true or false")
	}
	dismissed := isPresent(dismiss) && dismiss.Text == "true"
	if dismissed == isPresent(number) {
		return v, service.BadField("nhsNumber", `must be given, or else "dismiss":true, and not both`)
	}
	var valid bool
	if v.Person, valid = fhir.ReadNumber(number.Str()); !valid && !dismissed {
		return v, service.BadField("nhsNumber", notANumber)
	}
	if v.Note = note.Str(); isPresent(note) && note.Kind != fhir.KindString || utf8.RuneCountInString(v.Note) > 1000 {
		return v, service.BadField("note", "must be a string of at most 1,000 characters")
	}
	return v, nil
}
