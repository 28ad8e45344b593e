package message

import (
	"slices"
	"strconv"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// Event is what a message Bundle is about.
type Event string

// The events.
const (
	OrderEvent    Event = "prescription-order"
	UpdateEvent   Event = "prescription-order-update"
	DispenseEvent Event = "dispense-notification"
)

// Use is what a message about the event is for, as who may send it is concerned. Of one
// that cannot be read, or is about something else, only the kind of token is looked at.
func (e Event) Use() Use {
	switch e {
	case OrderEvent, UpdateEvent:
		return Prescribing
	case DispenseEvent:
		return Dispensing
	}
	return Unreadable
}

// Bundle is a message that was read but not yet found right.
type Bundle struct {
	root *fhir.Value
	// compact is the body as it came, where that is the root's compact JSON; nil otherwise.
	compact []byte
	// Event is what MessageHeader says; any text.
	Event Event
	// byURL finds the resource of an entry by its fullUrl.
	byURL map[string]*fhir.Value
}

// ReadBundle reads a body as far as is needed to say what it is about. What is wrong
// with it is said by the parser of the event: who may call is looked at before.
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

// json is the message as it is stored.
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
		if _, twice := b.byURL[url]; twice { // a reference would be to one resource here, and to the other for a pharmacy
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

// resolve returns the resource that a reference names: in the Bundle, or contained in
// within. What has no reference is returned itself, for the identifier in it.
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

// contained returns a resource's contained resource of an id; nil when there is none.
func contained(within *fhir.Value, id string) *fhir.Value {
	for _, r := range within.Get("contained").List() {
		if r.Get("id").Str() == id {
			return r
		}
	}
	return nil
}

// messageID is the message's id; it must be a UUID.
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

// messageIDOf is a UUID as message ids are compared.
func messageIDOf(uuid string) prescriptions.MessageID {
	return prescriptions.MessageID(strings.ToUpper(uuid))
}

// agree refuses resources that do not all have the same value at a path.
func agree(what string, resources []*fhir.Value, path string, of func(*fhir.Value) *fhir.Value) error {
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
		if form := ownSystems.Replace(string(element(nil, "", v))); !seen[form] {
			seen[form] = true
			different = append(different, v)
		}
	}
	if len(different) <= 1 {
		return nil
	}
	return badValue("Expected all " + what + "s to have the same value for " + path + ". Received [" + joined(different) + "].")
}

// ownSystems gives FHIR's own code systems their names. Some systems write them with https.
var ownSystems = strings.NewReplacer(
	"https://terminology.hl7.org/", "http://terminology.hl7.org/",
	"https://hl7.org/fhir/CodeSystem", "http://hl7.org/fhir/CodeSystem")

// joined is the JSON of values, separated by commas. What is not there is null.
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

// few refuses a Bundle with fewer or more resources of a type than there may be.
func few(found []*fhir.Value, resourceType string, least, most int) error {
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

// actor says who a PractitionerRole is, and for whom they act. Either may be nil.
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

// maxODS is longer than any organisation's code, and short enough for a key.
const maxODS = 16

// isODS reports whether a code can be an organisation's: of capital letters and digits.
func isODS(code string) bool {
	return code != "" && len(code) <= maxODS && strings.Trim(code, "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ") == ""
}

// checkActor refuses who cannot be kept in a prescription.
func checkActor(a prescriptions.Actor) error {
	if a.Organisation != "" && !isODS(a.Organisation) {
		return invalidValue("Organization.identifier")
	}
	return checkLengths(
		keptText{"Organization.name", a.OrganisationName}, keptText{"PractitionerRole.identifier", a.Role},
		keptText{"Practitioner.identifier", a.User}, keptText{"Practitioner.name", a.Name})
}

// keptText is a text of a message that is kept in the prescription, and the field that says it.
type keptText struct{ field, text string }

func checkLengths(kept ...keptText) error {
	for _, k := range kept {
		if len(k.text) > prescriptions.MaxText {
			return invalidValue(k.field + ": at most " + strconv.Itoa(prescriptions.MaxText) + " bytes")
		}
	}
	return nil
}

// personName is a practitioner's name in one line.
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
