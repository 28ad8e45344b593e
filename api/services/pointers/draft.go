package pointers

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/ignored"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
	"vertebra/storage/record"
)

// MaxBytes limits the size of a pointer.
const MaxBytes = 64 << 10

// maxRelations limits the entries of relatesTo, because one transaction reads all of them and may delete them.
const maxRelations = 100

// Draft is a validated pointer that has not been stored yet.
type Draft struct {
	// ID is empty if the server assigns it.
	ID ID
	// Person is the patient's NHS number.
	Person record.Subject

	// document holds the fields that are stored, and sent is the resource as the client sent it.
	document, sent *fhir.Value
	custodian      string
	category, kind string // system|code
	relations      []relation
	// merged holds the targets of relatesTo that are under another of the patient's NHS numbers.
	merged map[ID]mergedTarget
	// isLoaded means that the draft comes from a bulk load, which sends no signal.
	isLoaded bool
	// yields means that the draft is not stored if it has a successor. hasMergedSuccessor reports one under another of
	// the patient's NHS numbers, and isOutdated that the placement has found one.
	yields, hasMergedSuccessor, isOutdated bool
}

// relation is an entry of relatesTo.
type relation struct{ code, target string }

// ParseCreate parses the body of a create request, ignoring any ID in it.
func ParseCreate(body []byte, q Requester) (Draft, error) {
	document, sent, err := parseDocument(body)
	if err != nil {
		return Draft{}, err
	}
	document.SetFirst("id", fhir.NewString(q.Organisation()+"-new"))
	d, err := newDraft(document, sent, checkedLater(document))
	if err != nil {
		return Draft{}, err
	}
	d.ID = ""
	return d, d.admit(q)
}

// ParseUpsert parses the body of a create request in which the client chooses the ID.
func ParseUpsert(body []byte, q Requester) (Draft, error) {
	document, sent, err := parseDocument(body)
	if err != nil {
		return Draft{}, err
	}
	d, err := newDraft(document, sent, checkedLater(document))
	if err != nil {
		return Draft{}, err
	}
	if d.ID.Producer() != q.Organisation() {
		return Draft{}, badRequest("The id of the provided DocumentReference does not include the expected ODS code for this organisation")
	}
	d.yields = document.Get("status").Str() == "current"
	return d, d.admit(q)
}

// ParseUpdate parses the body of an update of the pointer that the path names. The immutable fields are not validated
// as FHIR: the update rejects any change to them, and a pointer that an earlier release stored must stay updatable.
func ParseUpdate(path string, body []byte, q Requester) (Draft, error) {
	document, sent, err := parseDocument(body)
	if err != nil {
		return Draft{}, err
	}
	if document.Get("id").Str() != path {
		return Draft{}, badRequest("The document id in the path does not match the document id in the body")
	}
	d, err := newDraft(document, sent, immutable)
	switch {
	case err != nil:
		return Draft{}, err
	case d.ID.Producer() != q.Organisation():
		return Draft{}, notPermitted("The id of the provided DocumentReference does not include the expected ODS code for this organisation")
	}
	return d, d.checkNational(q)
}

// admit applies the last checks of a new pointer.
func (d Draft) admit(q Requester) error {
	if err := d.authorise(q); err != nil {
		return err
	}
	return d.checkNational(q)
}

// checkNational applies the national rules, if the requester has them.
func (d Draft) checkNational(q Requester) error {
	if q.national == nil {
		return nil
	}
	return q.national(d.nationalFaults())
}

// parseDocument checks the structure of a DocumentReference. It returns the fields that are stored, and the resource as
// it was sent.
func parseDocument(body []byte) (document, sent *fhir.Value, err error) {
	if len(body) == 0 {
		return nil, nil, badRequest("Request body is required")
	}
	if len(body) > MaxBytes {
		return nil, nil, reject(413, "too-long", CodeInvalidResource, fmt.Sprintf("The DocumentReference is too large: %d bytes, at most %d", len(body), MaxBytes))
	}
	v, err := fhir.ParseJSON(body)
	switch {
	case err != nil:
		return nil, nil, parseError("body", err.Error())
	case v.Kind != fhir.KindObject:
		return nil, nil, parseError("body", "Input should be an object")
	}
	s := &structureChecker{}
	kept := s.element(v, "DocumentReference", true)
	if len(s.faults) == 0 {
		return kept, v, nil
	}
	slices.SortStableFunc(s.faults, func(a, b fault) int { return cmp.Compare(a.rank, b.rank) })
	refusal := &RequestError{}
	for _, f := range s.faults {
		refusal.Issues = append(refusal.Issues, parseError(f.member, f.reason).Issues...)
	}
	validate.DropUnknown(schema.R4, v)
	refusal.Issues[0] = contentRules.Check(v).Attach(refusal.Issues[0]) // these checks repeat some of FHIR's
	return nil, nil, refusal
}

// newDraft validates the results of parseDocument, and extracts the fields that the service reads. except is passed to
// checkContent.
func newDraft(document, sent *fhir.Value, except []string) (Draft, error) {
	if err := checkBusinessRules(document); err != nil {
		return Draft{}, err
	}
	d := Draft{
		ID:        ID(document.Get("id").Str()),
		Person:    record.Subject(document.Get("subject").Get("identifier").Get("value").Str()),
		document:  document,
		sent:      sent.Clone(), // checkContent drops unknown fields
		custodian: document.Get("custodian").Get("identifier").Get("value").Str(),
		category:  codingKey(document.Get("category").At(0)),
		kind:      codingKey(document.Get("type")),
	}
	if n := len(document.Get("relatesTo").List()); n > maxRelations {
		return Draft{}, reject(400, "invalid", CodeInvalidResource, fmt.Sprintf("Too many relatesTo: %d, at most %d", n, maxRelations), "relatesTo")
	}
	for _, related := range document.Get("relatesTo").List() {
		d.relations = append(d.relations, relation{related.Get("code").Str(), targetOf(related)})
	}
	if err := checkContent(sent, except); err != nil {
		return Draft{}, err
	}
	prune(document)
	return d, nil
}

// IgnoredFields returns the paths of the fields that the client sent and that are not stored. keepsDate says whether the
// pointer keeps its date. FHIR leaves meta.lastUpdated to the server, and likewise the id of a new resource.
func (d Draft) IgnoredFields(keepsDate bool) []string {
	usage := ignored.Usage{}
	for _, p := range d.sent.Properties {
		if p.Name != "date" || keepsDate {
			usage.Keep(p.Value, d.document.Get(p.Name))
		}
	}
	usage.Use(d.sent.Get("id"))
	return usage.Fields("DocumentReference", d.sent)
}

// codingKey returns a concept's first coding as system|code.
func codingKey(concept *fhir.Value) string {
	coding := concept.Get("coding").At(0)
	return coding.Get("system").Str() + "|" + coding.Get("code").Str()
}

// authorise checks that the requester is the custodian and may use the type, and that the category matches the type.
func (d Draft) authorise(q Requester) error {
	category := snomed + "|" + knownType(d.kind).Category
	switch {
	case d.custodian != q.Organisation():
		return badRequest("The custodian of the provided DocumentReference does not match the expected ODS code for this organisation",
			"custodian.identifier.value")
	case !q.allowsType(d.kind):
		return notPermitted("The type of the provided DocumentReference is not in the list of allowed types for this organisation", "type.coding[0].code").
			needsGrant(q, "the pointer type "+d.kind)
	case d.category != category:
		return badRequest(fmt.Sprintf("The Category code of the provided document '%s' must match the allowed category for pointer type '%s' with a category value of '%s'",
			d.category, d.kind, category), "category.coding[0].code")
	}
	return nil
}

const timeLayout = "2006-01-02T15:04:05.000Z"

// withServerFields returns a copy of the document with its ID and the timestamps that the server sets.
func (d Draft) withServerFields(id ID, now time.Time, keepDate bool) *fhir.Value {
	document := *d.document
	document.Properties = append([]fhir.Property(nil), d.document.Properties...)
	moment := fhir.NewString(now.UTC().Format(timeLayout))
	meta := fhir.NewObject()
	if old := d.document.Get("meta"); old != nil {
		meta = old.Clone()
	}
	meta.Set("lastUpdated", moment)
	document.SetFirst("id", fhir.NewString(string(id)))
	document.Set("meta", meta)
	if !keepDate || document.Get("date") == nil {
		document.Set("date", moment)
	}
	return &document
}
