package message

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
	"vertebra/storage/record"
)

// The limits of an order.
const (
	maxItems          = 4
	maxRepeats        = 99
	maxSupplyDays     = 366
	defaultSupplyDays = 28
)

// ParseOrder parses and validates a prescription-order. now is the default for authoredOn, and signatures says how the
// signature is checked.
func ParseOrder(b *Bundle, signatures Signatures, now time.Time) (prescriptions.Order, error) {
	order, err := readOrder(b, signatures, now)
	err = checkContent(b, err, (*contentCheck).order)
	return order, withAllFaults(b, err, (*contentCheck).wholeOrder)
}

// readOrder extracts an order from its message, and checks the fields that it reads.
func readOrder(b *Bundle, signatures Signatures, now time.Time) (prescriptions.Order, error) {
	requests := b.resources("MedicationRequest")
	if err := checkOrder(b, requests); err != nil {
		return prescriptions.Order{}, err
	}
	o := prescriptions.Order{Written: now, SupplyDays: defaultSupplyDays, Issues: 1}
	for _, read := range [...]func(*Bundle, *prescriptions.Order, []*fhir.Value) error{
		readNames, readCourse, readDates, readItems,
	} {
		if err := read(b, &o, requests); err != nil {
			return prescriptions.Order{}, err
		}
	}
	var err error
	if o.SignatureFails, err = signatures.check(b, now); err != nil {
		return prescriptions.Order{}, err
	}
	if o.ID, err = shortForm("MedicationRequest", "groupIdentifier", requests[0].Get("groupIdentifier")); err != nil {
		return prescriptions.Order{}, err
	}
	o.Body = b.json()
	o.Same = b.sameBy(canonicalOrder)
	return o, nil
}

// sameBy returns a function that reports whether another message has the same canonical form as b.
func (b *Bundle) sameBy(fields func(*Bundle) []string) func(body []byte) bool {
	return func(body []byte) bool {
		other, err := ReadBundle(body)
		return err == nil && slices.Equal(fields(other), fields(b))
	}
}

// volatileElements matches the IDs, references and timestamps that a client may regenerate when it resends a message.
var volatileElements = regexp.MustCompile(`<id>[^<]*</id>|<reference>(urn:|#)[^<]*</reference>|<lastUpdated>[^<]*</lastUpdated>`)

// canonicalOrder returns a canonical form of an order's signed content, for recognising a retry.
func canonicalOrder(b *Bundle) []string {
	parts := strings.SplitAfter(volatileElements.ReplaceAllString(string(fragments(b)), ""), "</Fragment>")
	slices.Sort(parts) // the items have no order
	return parts
}

// checkOrder checks the structure of an order, and the fields that its items must share.
func checkOrder(b *Bundle, requests []*fhir.Value) error {
	if err := checkIntent(requests); err != nil {
		return err
	}
	if err := checkCount(requests, "MedicationRequest", 1, maxItems); err != nil {
		return err
	}
	for _, needed := range [...]string{"Patient", "PractitionerRole", "Practitioner", "Organization"} {
		if b.resource(needed) == nil {
			return checkCount(nil, needed, 1, 1)
		}
	}
	for _, r := range requests {
		if text(r, "status") != "active" {
			return badValue("MedicationRequest.status must be active.")
		}
	}
	if err := checkAllEqual(requests, common[:]); err != nil {
		return err
	}
	// Item IDs must be unique.
	seen := map[string]bool{}
	for _, r := range requests {
		id := strings.ToUpper(identifier(r, itemNumberSystem))
		if id == "" {
			return missingField("MedicationRequest", "identifier")
		}
		if !fhir.IsUUID(id) {
			return invalidValue("MedicationRequest.identifier")
		}
		if seen[id] {
			return badValue("Expected all MedicationRequests to have a different value for identifier.")
		}
		seen[id] = true
	}
	for _, r := range requests {
		reference, concept := r.Get("medicationReference"), r.Get("medicationCodeableConcept")
		switch {
		case reference != nil && concept != nil:
			return badValue("Expected a single value from MedicationRequest.medicationReference, MedicationRequest.medicationCodeableConcept.")
		case reference == nil && concept == nil:
			return missingField("MedicationRequest", "medicationCodeableConcept")
		case reference != nil && kind(b.resolve(reference, r)) != "Medication":
			return badValue("MedicationRequest.medicationReference must refer to a Medication of the Bundle.")
		}
		dosage := r.Get("dosageInstruction").List()
		for _, d := range dosage {
			if len(dosage) > 1 && d.Get("sequence") == nil {
				return badValue("Expected MedicationRequest.dosageInstruction to have a value for sequence where there are several.")
			}
		}
	}
	return checkPractitioner(b, requests[0])
}

func checkIntent(requests []*fhir.Value) error {
	for _, r := range requests {
		switch text(r, "intent") {
		case "order", "original-order", "instance-order":
		default:
			return badValue("MedicationRequest.intent must be order, original-order or instance-order.")
		}
	}
	return nil
}

// path is an element that must be the same in every item.
type path struct {
	name string
	of   func(*fhir.Value) *fhir.Value
}

func member(names ...string) path {
	return path{strings.Join(names, "."), func(v *fhir.Value) *fhir.Value {
		for _, name := range names {
			v = v.Get(name)
		}
		return v
	}}
}

func extended(prefix, url string, of func(*fhir.Value) *fhir.Value) path {
	return path{prefix + `extension("` + url + `")`, func(v *fhir.Value) *fhir.Value { return extension(of(v), url) }}
}

func itself(v *fhir.Value) *fhir.Value          { return v }
func dispenseRequest(v *fhir.Value) *fhir.Value { return v.Get("dispenseRequest") }

// common lists the fields that must be equal in all items. For repeat dispensing, those in commonOfRepeats must be
// present and equal.
var (
	common = [...]path{
		member("groupIdentifier"), member("category"), member("authoredOn"), member("subject"), member("requester"),
		member("dispenseRequest", "performer"), member("dispenseRequest", "validityPeriod"), member("dispenseRequest", "expectedSupplyDuration"),
		extended("dispenseRequest.", extSiteType, dispenseRequest),
		extended("", extPrescriptionType, itself), extended("", extResponsible, itself),
	}
	commonOfRepeats = [...]path{
		member("dispenseRequest", "numberOfRepeatsAllowed"), member("dispenseRequest", "validityPeriod"),
		member("dispenseRequest", "expectedSupplyDuration"),
	}
	// reviewed is the optional extension with the review date.
	reviewed = extended("", extRepeatInformation, itself)
)

func checkAllEqual(requests []*fhir.Value, paths []path) error {
	for _, p := range paths {
		if err := checkEqual("MedicationRequest", requests, p.name, p.of); err != nil {
			return err
		}
	}
	return nil
}

// checkPractitioner checks the prescriber's role and organisation.
func checkPractitioner(b *Bundle, r *fhir.Value) error {
	role := b.resolve(r.Get("requester"), r)
	if r.Get("requester") == nil || kind(role) != "PractitionerRole" {
		return missingField("MedicationRequest", "requester")
	}
	organisation := b.resolve(role.Get("organization"), role)
	primary := isPrimaryCare(r)
	switch {
	case primary && role.Get("healthcareService") != nil:
		return badValue("Unexpected field of practitionerRole.healthcareService.")
	case primary && organisation.Get("partOf") == nil:
		return requiredField("organization.partOf")
	}
	return nil
}

// isPrimaryCare reports whether an item has one of the prescription types of primary care.
func isPrimaryCare(item *fhir.Value) bool {
	return strings.HasPrefix(text(extension(item, extPrescriptionType), "valueCoding", "code"), "01")
}

// readNames reads the message ID, patient, long-form ID, prescriber, prescription type and nomination.
func readNames(b *Bundle, o *prescriptions.Order, requests []*fhir.Value) (err error) {
	r := requests[0]
	if o.Message, err = b.messageID(); err != nil {
		return err
	}
	if o.Person, err = b.person(r.Get("subject"), r); err != nil {
		return err
	}
	o.LongID = strings.ToLower(text(extension(r.Get("groupIdentifier"), extLongID), "valueIdentifier", "value"))
	if o.LongID != "" && !fhir.IsUUID(o.LongID) {
		return invalidValue("MedicationRequest.groupIdentifier.extension")
	}
	o.By = b.actor(b.resolve(r.Get("requester"), r))
	if err = checkActor(o.By); err != nil {
		return err
	}
	o.Type = text(extension(r, extPrescriptionType), "valueCoding", "code")
	if err = checkLengths(storedText{`MedicationRequest.extension("` + extPrescriptionType + `")`, o.Type}); err != nil {
		return err
	}
	// A site type other than noNomination requires a nominated dispenser.
	o.SiteType = text(extension(r.Get("dispenseRequest"), extSiteType), "valueCoding", "code")
	switch o.SiteType {
	case noNomination:
		return nil
	case "", "P1", "P2", "P3": // a pharmacy, an appliance contractor, a dispensing doctor
	default:
		return invalidValue(`MedicationRequest.dispenseRequest.extension("` + extSiteType + `")`)
	}
	performer := at(r, "dispenseRequest", "performer")
	if performer == nil && o.SiteType == "" {
		return nil
	}
	if o.Nominated = odsCode(b.resolve(performer, r)); !prescriptions.IsODS(o.Nominated) {
		return invalidValue("MedicationRequest.dispenseRequest.performer")
	}
	return nil
}

// noNomination is the site type of a prescription without a nominated dispenser.
const noNomination = "0004"

// person returns the NHS number of a resource's subject, which is a reference to the Patient or an identifier.
func (b *Bundle) person(reference, resource *fhir.Value) (record.Subject, error) {
	subject, path := b.resolve(reference, resource), "Patient.identifier"
	if kind(subject) != "Patient" {
		path = kind(resource) + ".subject"
	}
	n := identifier(subject, nhsNumberSystem)
	if n == "" {
		return "", locate(missingField("Patient", "identifier"), path)
	}
	person, err := personOf(n)
	return person, locate(err, path)
}

func personOf(n string) (record.Subject, error) {
	parsed, ok := fhir.ParseNumber(n)
	if !ok {
		return "", coded("value", spineSystem, "INVALID_VALUE", "The NHS number is invalid")
	}
	return record.Subject(parsed), nil
}

// shortForm parses the prescription's id from an Identifier. resource and field name it in errors.
func shortForm(resource, field string, id *fhir.Value) (prescriptions.ID, error) {
	value := id.Get("value").Str()
	switch {
	case value == "":
		return "", missingField(resource, field)
	case id.Get("system").Str() != orderNumberSystem && id.Get("system").Str() != oldOrderNumberSystem:
		return "", invalidValue(resource + "." + field + ".system")
	}
	parsed, err := parseID(value)
	if err != nil {
		return "", locate(err, resource+"."+field)
	}
	return parsed, nil
}

func parseID(value string) (prescriptions.ID, error) {
	id, err := prescriptions.ParseID(value)
	switch {
	case errors.Is(err, prescriptions.ErrIDCheck):
		return "", unprocessable("prescriptionID has invalid checksum")
	case err != nil:
		return "", unprocessable("prescriptionID has invalid format")
	}
	return id, nil
}

func unprocessable(why string) error {
	return coded("processing", spineSystem, codeUnprocessable, "Unable to process message. Information missing or invalid - "+why)
}

// readCourse reads the course of therapy and, for repeat dispensing, the number of issues.
func readCourse(_ *Bundle, o *prescriptions.Order, requests []*fhir.Value) (err error) {
	const repeatsPath = "MedicationRequest.dispenseRequest.numberOfRepeatsAllowed"
	// All items must have the same course, except that a mix of acute and continuous counts as acute.
	var course prescriptions.Course
	for _, r := range requests {
		c := itemCourse(r)
		switch {
		case c == 0:
			return invalidValue("MedicationRequest.courseOfTherapyType")
		case course == 0 || course == c:
			course = c
		case course == prescriptions.RepeatDispensing || c == prescriptions.RepeatDispensing:
			issue := coded("invalid", spineSystem, "INVALID_VALUE", "Course of therapy type fields do not match.")
			issue.Severity, issue.Expression = "fatal", []string{"MedicationRequest.courseOfTherapyType"}
			return issue
		default:
			course = prescriptions.Acute
		}
	}
	o.Course = course
	if o.Course == prescriptions.RepeatDispensing {
		r := requests[0]
		for _, p := range commonOfRepeats {
			if p.of(r) == nil {
				return badValue("Expected MedicationRequest to have a value for " + p.name + ".")
			}
		}
		if err := checkAllEqual(requests, commonOfRepeats[:]); err != nil {
			return err
		}
		if len(reviewed.of(r).Get("extension").List()) > 0 {
			if err := checkAllEqual(requests, []path{reviewed}); err != nil {
				return err
			}
		}
		allowed, ok := number(at(r, "dispenseRequest", "numberOfRepeatsAllowed"))
		if !ok || allowed < 1 || allowed > maxRepeats {
			return locate(coded("value", epsSystem, codeRepeatCount, "The number of repeats must be between 1 and 99"), repeatsPath)
		}
		o.Issues = issueCount(allowed)
		return nil
	}
	for _, r := range requests { // a continuous item may state repeats, but still has one issue
		if n, ok := number(at(r, "dispenseRequest", "numberOfRepeatsAllowed")); itemCourse(r) == prescriptions.Acute && ok && n != 0 {
			return locate(coded("value", epsSystem, codeRepeatCount, "Acute prescriptions have no repeats"), repeatsPath)
		}
	}
	return nil
}

// itemCourse returns an item's course of therapy, or 0 if it is unknown.
func itemCourse(r *fhir.Value) prescriptions.Course {
	return courses[text(r, "courseOfTherapyType", "coding", "code")]
}

var courses = map[string]prescriptions.Course{
	"acute": prescriptions.Acute, "continuous": prescriptions.Repeat, "continuous-repeat-dispensing": prescriptions.RepeatDispensing,
}

// readDates reads the order date, the validity period and the supply duration.
func readDates(b *Bundle, o *prescriptions.Order, requests []*fhir.Value) error {
	r := requests[0]
	period := at(r, "dispenseRequest", "validityPeriod")
	for _, d := range [...]struct {
		to   *time.Time
		v    *fhir.Value
		name string
	}{{&o.Written, r.Get("authoredOn"), "authoredOn"}, {&o.Start, period.Get("start"), "validityPeriod.start"}, {&o.End, period.Get("end"), "validityPeriod.end"}} {
		if d.v == nil {
			continue
		}
		t, ok := parseTime(d.v)
		if !ok || t.Unix() <= 0 { // timers and the codec need a positive Unix time
			return coded("value", epsSystem, "INVALID_DATE_FORMAT", "Invalid date in MedicationRequest."+d.name)
		}
		*d.to = t
	}
	if !isValidPeriod(cmp.Or(period.Get("start"), r.Get("authoredOn")), period.Get("end"), o.Written) {
		return invalidValue("MedicationRequest.dispenseRequest.validityPeriod: at most 12 months")
	}
	o.End = b.ValidityEnd()
	duration := at(r, "dispenseRequest", "expectedSupplyDuration")
	if duration == nil {
		return nil
	}
	days, ok := number(duration.Get("value"))
	if !ok || days < 1 || days > maxSupplyDays || duration.Get("code").Str() != "d" {
		return invalidValue("MedicationRequest.dispenseRequest.expectedSupplyDuration: 1 to 366 days, code d")
	}
	o.SupplyDays = days
	return nil
}

// readItems reads the lines of the order.
func readItems(b *Bundle, o *prescriptions.Order, requests []*fhir.Value) error {
	for _, r := range requests {
		concept := b.medication(r)
		item := prescriptions.OrderItem{
			ID:         strings.ToUpper(identifier(r, itemNumberSystem)),
			Code:       text(concept, "coding", "code"),
			Medication: nameOf(concept),
			Issues:     o.Issues,
		}
		allowed, _ := repeats(at(r, "basedOn"))
		if own := issueCount(allowed); own >= 1 && own < o.Issues { // an item may have fewer issues than the order
			item.Issues = own
		}
		if err := checkLengths(storedText{"MedicationRequest.medication", item.Code}, storedText{"MedicationRequest.medication", item.Medication}); err != nil {
			return err
		}
		o.Items = append(o.Items, item)
	}
	return nil
}

// medication returns the medicine's CodeableConcept, whether it is inline or in a referenced Medication.
func (b *Bundle) medication(v *fhir.Value) *fhir.Value {
	if concept := v.Get("medicationCodeableConcept"); concept != nil {
		return concept
	}
	return b.resolve(v.Get("medicationReference"), v).Get("code")
}

func nameOf(concept *fhir.Value) string {
	return cmp.Or(text(concept, "coding", "display"), concept.Get("text").Str())
}
