package message

import (
	"slices"
	"strconv"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// Event is the event code of a message Bundle.
type Event string

// The events.
const (
	OrderEvent    Event = "prescription-order"
	UpdateEvent   Event = "prescription-order-update"
	DispenseEvent Event = "dispense-notification"
)

// Use returns the authorisation class of the event. For an unknown event only the access mode is checked.
func (e Event) Use() RequestClass {
	switch e {
	case OrderEvent, UpdateEvent:
		return Prescribing
	case DispenseEvent:
		return Dispensing
	}
	return Unreadable
}

// Bundle is a message that has been parsed but not validated.
type Bundle struct {
	root *fhir.Value
	// compact is the request body if that is already compact JSON, and otherwise nil.
	compact []byte
	// Event comes from the MessageHeader, and may be unknown.
	Event Event
	// byURL finds the resource of an entry by its fullUrl.
	byURL map[string]*fhir.Value
}

// ReadBundle parses a message far enough to find its event. Validation follows after the caller is authorised.
func ReadBundle(body []byte) (*Bundle, error) {
	root, compact, err := fhir.ParseCompactJSON(body)
	if err != nil {
		return &Bundle{}, unparsed(err)
	}
	b, err := bundleOf(root)
	if compact {
		b.compact = slices.Clip(body)
	}
	return b, err
}

// json returns the message in its stored form.
func (b *Bundle) json() []byte {
	if b.compact != nil {
		return b.compact
	}
	return b.root.JSON()
}

func bundleOf(root *fhir.Value) (*Bundle, error) {
	if kind(root) != "Bundle" {
		return &Bundle{}, wrongType("Bundle")
	}
	entries := root.Get("entry")
	if entries == nil || entries.Kind != fhir.KindArray {
		return &Bundle{}, missingField("Bundle", "entry")
	}
	if root.Get("type").Str() != "message" {
		return &Bundle{}, badValue("Bundle.type must be one of: 'message'.")
	}
	b := &Bundle{root: root, byURL: make(map[string]*fhir.Value, len(entries.Items))}
	for _, entry := range entries.Items {
		url := entry.Get("fullUrl").Str()
		if _, twice := b.byURL[url]; twice { // a pharmacy might resolve the reference differently
			return &Bundle{}, badValue("Expected all entries of Bundle to have a different value for fullUrl.")
		}
		if url != "" {
			b.byURL[url] = entry.Get("resource")
		}
	}
	b.Event = Event(text(b.resource("MessageHeader"), "eventCoding", "code"))
	return b, nil
}

// UnknownEvent returns the error for a message whose event is missing, or is not one that the service handles.
func (b *Bundle) UnknownEvent() error {
	own := badValue("MessageHeader.eventCoding.code must be one of: prescription-order, prescription-order-update, dispense-notification.")
	return checkContent(b, own, nil)
}

// resources returns the resources of a type, in the order of the entries.
func (b *Bundle) resources(resourceType string) (found []*fhir.Value) {
	for _, entry := range b.root.Get("entry").List() {
		if r := entry.Get("resource"); kind(r) == resourceType {
			found = append(found, r)
		}
	}
	return found
}

// resource returns the first resource of a type; nil when there is none.
func (b *Bundle) resource(resourceType string) *fhir.Value {
	for _, entry := range b.root.Get("entry").List() {
		if r := entry.Get("resource"); kind(r) == resourceType {
			return r
		}
	}
	return nil
}

// resolve returns the target of a reference, from the Bundle or from the contained resources of within. It returns a
// reference by identifier unchanged.
func (b *Bundle) resolve(reference, within *fhir.Value) *fhir.Value {
	name := reference.Get("reference").Str()
	if name == "" {
		return reference
	}
	if local, ok := strings.CutPrefix(name, "#"); ok {
		return contained(within, local)
	}
	return b.byURL[name]
}

// contained returns the contained resource with the given ID, or nil.
func contained(within *fhir.Value, id string) *fhir.Value {
	for _, r := range within.Get("contained").List() {
		if r.Get("id").Str() == id {
			return r
		}
	}
	return nil
}

// messageID returns the Bundle's identifier, which must be a UUID.
func (b *Bundle) messageID() (prescriptions.MessageID, error) {
	id := text(b.root, "identifier", "value")
	switch {
	case id == "":
		return "", missingField("Bundle", "identifier")
	case !fhir.IsUUID(id):
		return "", invalidValue("Bundle.identifier")
	}
	return messageIDOf(id), nil
}

// messageIDOf normalises a UUID.
func messageIDOf(uuid string) prescriptions.MessageID {
	return prescriptions.MessageID(strings.ToUpper(uuid))
}

// checkEqual checks that all resources have the same value at a path.
func checkEqual(what string, resources []*fhir.Value, path string, of func(*fhir.Value) *fhir.Value) error {
	if !slices.ContainsFunc(resources[min(1, len(resources)):], func(r *fhir.Value) bool { return !fhir.Equal(of(resources[0]), of(r)) }) {
		return nil
	}
	var different []*fhir.Value
	seen := map[string]bool{}
	for i, r := range resources {
		v := of(r)
		if i > 0 && fhir.Equal(different[0], v) {
			continue
		}
		if form := hl7Systems.Replace(string(element(nil, "", v))); !seen[form] {
			seen[form] = true
			different = append(different, v)
		}
	}
	if len(different) <= 1 {
		return nil
	}
	return badValue("Expected all " + what + "s to have the same value for " + path + ". Received [" + joined(different) + "].")
}

// hl7Systems normalises the URLs of HL7's code systems, which some clients write with https.
var hl7Systems = strings.NewReplacer(
	"https://terminology.hl7.org/", "http://terminology.hl7.org/",
	"https://hl7.org/fhir/CodeSystem", "http://hl7.org/fhir/CodeSystem")

// joined returns the values as comma-separated JSON, with null for nil.
func joined(values []*fhir.Value) string {
	var b []byte
	for i, v := range values {
		if i > 0 {
			b = append(b, ',')
		}
		if v == nil {
			b = append(b, "null"...)
			continue
		}
		b = v.AppendJSON(b)
	}
	return string(b)
}

// checkCount checks that the number of resources is within a range.
func checkCount(found []*fhir.Value, resourceType string, least, most int) error {
	switch {
	case len(found) < least:
		return badValue("Bundle contains too few resources of type " + resourceType + ". Expected at least " + strconv.Itoa(least) + ".")
	case len(found) > most:
		return tooMany(resourceType, most)
	}
	return nil
}

func tooMany(resourceType string, most int) error {
	return badValue("Bundle contains too many resources of type " + resourceType + ". Expected at most " + strconv.Itoa(most) + ".")
}

// actor returns the user and organisation of a PractitionerRole, which may be nil.
func (b *Bundle) actor(role *fhir.Value) prescriptions.Actor {
	if role == nil {
		return prescriptions.Actor{}
	}
	practitioner := b.resolve(role.Get("practitioner"), role)
	a := prescriptions.Actor{Role: identifier(role, roleSystem), User: identifier(practitioner, userSystem), Name: personName(practitioner)}
	organisation := b.resolve(role.Get("organization"), role)
	a.Organisation, a.OrganisationName = odsCode(organisation), organisation.Get("name").Str()
	return a
}

func odsCode(organisation *fhir.Value) string {
	return strings.ToUpper(identifier(organisation, organisationCode))
}

// checkActor checks that an actor's fields can be stored.
func checkActor(a prescriptions.Actor) error {
	if a.Organisation != "" && !prescriptions.IsODS(a.Organisation) {
		return invalidValue("Organization.identifier")
	}
	return checkLengths(
		storedText{"Organization.name", a.OrganisationName}, storedText{"PractitionerRole.identifier", a.Role},
		storedText{"Practitioner.identifier", a.User}, storedText{"Practitioner.name", a.Name})
}

// storedText is a string that will be stored, with its field name for errors.
type storedText struct{ field, text string }

func checkLengths(kept ...storedText) error {
	for _, k := range kept {
		if len(k.text) > prescriptions.MaxText {
			return invalidValue(k.field + ": at most " + strconv.Itoa(prescriptions.MaxText) + " bytes")
		}
	}
	return nil
}

// personName formats a practitioner's name.
func personName(v *fhir.Value) string {
	name := at(v, "name")
	if s := name.Get("text").Str(); s != "" {
		return s
	}
	var words []string
	for _, list := range [...]string{"prefix", "given"} {
		for _, w := range name.Get(list).List() {
			words = append(words, w.Str())
		}
	}
	if family := name.Get("family").Str(); family != "" {
		words = append(words, family)
	}
	if len(words) == 0 {
		return v.Get("display").Str()
	}
	return strings.Join(words, " ")
}
