package submissions

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// line is a line of a file and its processing state.
type line struct {
	number int64
	text   []byte
	// id is a hash of the organisation and the identifier. It is empty for a rejected line.
	id      string
	owner   record.Key
	deletes bool
	// system and value are the identifier. If predecessor is set, id and owner are those of that organisation.
	system, value, predecessor string
	// resource has no subject, no id and no contained Patient, and content is its type and hash.
	resource *fhir.Value
	content  content
	// details describe the patient. byNumber means that they have an NHS number but no birth date. local is the
	// reference to the contained Patient.
	details  matching.Details
	byNumber bool
	local    string

	person  fhir.Number
	verdict lineResult
	// notes name the invalid fields of a rejected line.
	notes []string
	// faults are those of the line's content, and corrected are those that an override has corrected in text.
	faults, corrected validate.Faults
	// retried is true for an unmatched line that was accepted earlier, perhaps by a release with other content rules.
	retried bool
}

// content is the fingerprint of a resource.
type content struct {
	kind string
	hash [16]byte
}

// datesOf returns the date and period fields of a resource type, or nil if the type is unsupported.
func datesOf(kind string) []string {
	switch kind {
	case "Encounter":
		return []string{"period"}
	case "Condition":
		return []string{"onsetDateTime", "onsetPeriod", "abatementDateTime", "abatementPeriod", "recordedDate"}
	case "Procedure":
		return []string{"performedDateTime", "performedPeriod"}
	case "Observation":
		return []string{"effectiveDateTime", "effectivePeriod", "effectiveInstant", "issued"}
	}
	return nil
}

// parse parses and validates a line that an organisation has sent. It returns the reason for rejecting it, or 0.
func (l *line) parse(organisation string) reason {
	v, err := fhir.ParseJSON(l.text)
	switch limit := fhir.ExceededLimit(err); {
	case limit == fhir.DepthLimit:
		return tooDeep
	case limit == fhir.MemberLimit: // a line is too short to reach the limit on values
		return tooManyMembers
	case err != nil || v.Kind != fhir.KindObject:
		return notJSON
	}
	kind, identifier := v.Get("resourceType").Str(), v.Get("identifier").At(0)
	dates, value := datesOf(kind), strings.TrimSpace(identifier.Get("value").Str())
	switch {
	case dates == nil:
		return wrongType
	case value == "":
		return noIdentifier
	}
	if l.deletes = isEnteredInError(v); !l.deletes {
		faults := contentRules.Check(v) // before takeSubject removes the Patient; reported after the other checks
		l.faults = faults
		if why := l.takeSubject(v); why != 0 {
			return why
		}
		for _, name := range dates {
			if why := checkDate(name, v.Get(name)); why != 0 {
				l.notes = dateNote(kind, name, faults)
				return why
			}
		}
		if faults != nil && !l.retried {
			l.notes = notesOf(faults)
			return badContent
		}
		v.Delete("id")
		if meta := v.Get("meta"); meta != nil && meta.Kind == fhir.KindObject {
			meta.Delete("versionId")
			meta.Delete("lastUpdated")
		}
		if meta := v.Get("meta"); meta != nil && len(meta.Properties) == 0 {
			v.Delete("meta")
		}
		sum := sha256.Sum256(v.AppendJSON(make([]byte, 0, len(l.text))))
		l.resource, l.content = v, content{kind, [16]byte(sum[:])}
	}
	l.system, l.value = strings.TrimSpace(identifier.Get("system").Str()), value
	l.id, l.owner = identify(organisation, l.system, l.value)
	return 0
}

// identify returns a resource's ID and the key of its owner. Both are stored, so the derivation must not change.
//
// An organisation's owners share 64 subjects, so that a batch needs few transactions. Within a subject they are sorted
// by identifier, because providers mostly number sequentially and nearby seeks are much cheaper.
func identify(organisation, system, value string) (id string, owner record.Key) {
	const subjects, orderedBytes = 64, 40
	var room [192]byte
	b := record.AppendBytes(record.AppendBytes(room[:0], []byte(organisation)), []byte(system))
	sum := sha256.Sum256(append(b, value...))
	return hex.EncodeToString(sum[:16]), record.Key{
		Subject: record.Subject("activity/" + organisation + "/" + strconv.Itoa(int(sum[16]%subjects))),
		Table:   record.ActivityOwners, Rest: value[:min(len(value), orderedBytes)] + "\x00" + string(sum[:16]),
	}
}

// isEnteredInError reports whether a resource is a deletion. A Condition says so in verificationStatus.
func isEnteredInError(v *fhir.Value) bool {
	is := func(code *fhir.Value) bool {
		return strings.EqualFold(strings.TrimSpace(code.Str()), "entered-in-error")
	}
	return is(v.Get("status")) || slices.ContainsFunc(v.Get("verificationStatus").Get("coding").List(), func(c *fhir.Value) bool { return is(c.Get("code")) })
}

func checkDate(name string, v *fhir.Value) reason {
	read := func(v *fhir.Value) (date fhir.Date, given, good bool) {
		if v == nil || v.Kind == fhir.KindNull {
			return date, false, true
		}
		date, good = fhir.ParseDateTime(v.Str())
		return date, true, good
	}
	if _, given, good := read(v); !given || good && !strings.HasSuffix(name, "eriod") {
		return 0
	}
	start, starts, goodStart := read(v.Get("start"))
	end, ends, goodEnd := read(v.Get("end"))
	switch {
	case !strings.HasSuffix(name, "eriod"), v.Kind != fhir.KindObject, !goodStart, !goodEnd:
		return badDate
	case starts && ends && end.EndsBefore(start):
		return backwardPeriod
	}
	return 0
}

// takeSubject removes the subject and the contained Patients from a resource, and extracts the details for matching.
func (l *line) takeSubject(v *fhir.Value) reason {
	subject := v.Get("subject")
	reference := strings.TrimSpace(subject.Get("reference").Str())
	written := matching.NumberIn(subject.Get("identifier"))
	var patients, others []*fhir.Value
	for _, c := range v.Get("contained").List() {
		if c.Get("resourceType").Str() == "Patient" {
			patients = append(patients, c)
		} else {
			others = append(others, c)
		}
	}
	var patient *fhir.Value
	if i := slices.IndexFunc(patients, func(p *fhir.Value) bool { return "#"+p.Get("id").Str() == reference }); i >= 0 {
		patient = patients[i]
	} else if len(patients) == 1 && reference == "" {
		// Beside an NHS number, a Patient that another field refers to may be someone else, such as the mother.
		if written == "" || !bytes.Contains(l.text, []byte(`"#`+patients[0].Get("id").Str()+`"`)) {
			patient = patients[0]
		}
	}
	v.Delete("subject")
	v.Delete("contained")
	if len(others) > 0 {
		v.Set("contained", fhir.NewArray(others...))
	}
	// Ignore any number in subject.reference: one in eleven local ten-digit IDs would pass as an NHS number.
	number, valid := fhir.ReadNumber(written)
	switch {
	case patient == nil && written == "":
		return noSubject
	case patient == nil && !valid:
		return badNumber
	case patient != nil:
		l.details, l.local = matching.DetailsOf(patient), "#"+patient.Get("id").Str()
		birth := patient.Get("birthDate")
		if _, good := fhir.ParseDate(l.details.Birth); !good && birth != nil && birth.Kind != fhir.KindNull && (birth.Kind != fhir.KindString || l.details.Birth != "") {
			return badBirthDate
		}
	}
	if valid {
		// Only a birth date can decide between two different numbers.
		l.byNumber = l.details.Birth == "" && (l.details.Number == "" || l.details.Number == number)
		l.details.Number = number
	}
	return 0
}

// body returns the resource to store for a patient.
func (l *line) body(person fhir.Number, now time.Time) []byte {
	reference := "Patient/" + string(person)
	resource := l.resource
	if l.local != "" && l.local != "#" {
		resource = resource.Clone()
		redirect(resource, l.local, reference)
	}
	b := make([]byte, 0, len(l.text)+256)
	b = append(append(append(append(b, `{"resourceType":"`...), l.content.kind...), `","id":"`...), l.id...)
	b = append(now.UTC().AppendFormat(append(b, `","meta":{"lastUpdated":"`...), "2006-01-02T15:04:05.000Z"), '"')
	members := func(of *fhir.Value) {
		for _, p := range of.Properties {
			if p.Name != "resourceType" && p.Name != "meta" {
				b = p.Value.AppendJSON(append(fhir.AppendString(append(b, ','), p.Name), ':'))
			}
		}
	}
	if meta := resource.Get("meta"); meta != nil {
		members(meta)
	}
	b = append(b, '}')
	members(resource)
	b = append(append(b, `,"subject":{"reference":"`...), reference...)
	b = append(append(b, `","identifier":{"system":"`+people.NumberSystem+`","value":"`...), person...)
	return append(b, `"}}}`...)
}

// redirect replaces references to the contained Patient, and drops their display text.
func redirect(v *fhir.Value, from, to string) {
	if v.Get("reference").Str() == from {
		v.Properties = []fhir.Property{{Name: "reference", Value: fhir.NewString(to)}}
	}
	for _, item := range v.Items {
		redirect(item, from, to)
	}
	for _, p := range v.Properties {
		redirect(p.Value, from, to)
	}
}
