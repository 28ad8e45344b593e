package events

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"

	"vertebra/api/fhir"
	"vertebra/api/fhir/xml"
	"vertebra/api/framework/access"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// MaxMessageBytes limits a published message.
const MaxMessageBytes = 3 << 20

// A message is stored in its event if it has at most inlineBytes compressed and inlineRaw uncompressed. A larger one is
// stored in parts.
const (
	inlineBytes = 40 << 10
	inlineRaw   = 240 << 10
	partBytes   = 200 << 10
)

// Message is a published message in the outbox.
type Message struct {
	// Event is the event type. DeliveryID is unique to each publication, so a republished message is delivered again.
	Event      string `json:"event"`
	DeliveryID string `json:"id"`
	Parts      *Parts `json:"parts,omitempty"`
	// Retained is the surviving NHS number, in a message that is relayed to a merged number.
	Retained string `json:"retained,omitempty"`
	// Packed is the compressed JSON of the Bundle, unless Parts is set.
	Packed []byte `json:"-"`
}

// Parts locates the pieces of a large message.
type Parts struct {
	Of    string `json:"of"`
	ID    string `json:"id"`
	Count int    `json:"count"`
	// Table is 0 for a published message. Other services store uncompressed parts in their own tables.
	Table record.Table `json:"table,omitempty"`
}

// Publication is a parsed message from a publisher.
type Publication struct {
	// Person is the patient's NHS number.
	Person fhir.Number
	// Event is the event type. Withdraws marks a message that retracts an earlier one, and Updates one that replaces it.
	Event              string
	Withdraws, Updates bool
	// Bundle is the parsed body.
	Bundle *fhir.Value
	packed []byte
	// size is the larger of the JSON and XML sizes.
	size int
}

// ParseMessage parses the body of $process-message, and checks the fields that routing depends on. The caller must also
// call CheckInteraction and CheckContent.
func ParseMessage(body []byte, caller access.Caller) (Publication, error) {
	if len(body) > MaxMessageBytes {
		return Publication{}, tooLarge("3 MB")
	}
	v, err := parseResource(body)
	if err != nil {
		return Publication{}, err
	}
	p, err := readPublication(v, body)
	if err != nil {
		return Publication{}, checkContent(v, err)
	}
	return p, nil
}

// readPublication checks the header and the resource types of the message v, which was parsed from body.
func readPublication(v *fhir.Value, body []byte) (Publication, error) {
	if v.Get("resourceType").Str() != "Bundle" || v.Get("type").Str() != "message" {
		return Publication{}, invalid("The body must be a Bundle of type message")
	}
	entries := v.Get("entry").List()
	header := v.Get("entry").At(0).Get("resource")
	if header.Get("resourceType").Str() != "MessageHeader" {
		return Publication{}, invalid("The first entry must be the MessageHeader")
	}
	event := header.Get("event").Get("code").Str()
	t, ok := messageType(event)
	switch {
	case event == "":
		return Publication{}, invalid("MessageHeader.event must be given")
	case !ok:
		return Publication{}, invalid("MessageHeader.event is not a known event: " + unknownEvent(event, messageNames()))
	case t.Own:
		return Publication{}, errorCodes().Forbidden("The event " + event + " cannot be published by third parties")
	}
	number, err := checkHeader(header)
	if err != nil {
		return Publication{}, err
	}
	if err := checkResources(t, kindOf(header), entries[1:]); err != nil {
		return Publication{}, err
	}
	json := body
	if DetectFormat(body) == FormatXML {
		json = v.JSON()
	}
	// The message must be convertible to XML, which is the default format for subscribers.
	asXML, err := xml.STU3.Write(v)
	if err != nil {
		return Publication{}, invalid("The message is not a resource of FHIR STU3: " + err.Error())
	}
	packed, err := pack(json)
	kind := kindOf(v.Get("entry").At(0).Get("resource"))
	return Publication{number, event, kind == withdrawal, kind == "update", v, packed, max(len(json), len(asXML))}, err
}

// CheckInteraction checks that the InteractionID names the message's event. Published examples use forms such as
// NewbornHearing, so case and hyphens are ignored and the version is optional.
func (p Publication) CheckInteraction(id string) error {
	before, after, _ := strings.Cut(PublishInteraction.ID, "*")
	named := plainName(strings.TrimSuffix(strings.TrimPrefix(id, before), after))
	family, _ := familyOf(p.Event)
	if named == plainName(family) || named == plainName(p.Event) {
		return nil
	}
	return errorCodes().BadValue("Header InteractionID must be that of the event " + p.Event)
}

func plainName(s string) string { return strings.ToLower(strings.ReplaceAll(s, "-", "")) }

// The extensions of a MessageHeader.
const (
	routingExtension = spineExtension + "RoutingDemographics-1"
	typeExtension    = spineExtension + "MessageEventType-1"
)

// withdrawal is the message event type that retracts an earlier message.
const withdrawal = "delete"

func kindOf(header *fhir.Value) string {
	return extension(header, typeExtension).Get("valueCodeableConcept").Get("coding").At(0).Get("code").Str()
}

// checkHeader validates the MessageHeader, and returns the patient's NHS number.
func checkHeader(h *fhir.Value) (fhir.Number, error) {
	_, unknown := time.Parse(time.RFC3339, h.Get("meta").Get("lastUpdated").Str())
	asid, addressed := strings.CutPrefix(h.Get("source").Get("endpoint").Str(), "urn:nhs:addressing:asid:")
	switch {
	case h.Get("id").Str() == "":
		return "", invalid("MessageHeader.id must be given")
	case unknown != nil:
		return "", invalid("MessageHeader.meta.lastUpdated must be a date and time with a zone")
	case !slices.Contains([]string{"new", "update", withdrawal}, kindOf(h)):
		return "", invalid("The extension MessageEventType-1 must be new, update or delete")
	case !addressed || !IsASID(asid):
		return "", invalid("MessageHeader.source.endpoint must be urn:nhs:addressing:asid: and an ASID of 12 digits")
	case h.Get("source").Get("contact") == nil:
		return "", invalid("MessageHeader.source.contact must be given")
	case h.Get("responsible") == nil:
		return "", invalid("MessageHeader.responsible must be given")
	case len(h.Get("focus").List()) == 0:
		return "", invalid("MessageHeader.focus must be given")
	}
	return checkRouting(extension(h, routingExtension), kindOf(h))
}

// checkRouting validates the routing demographics. A withdrawal needs only the NHS number.
func checkRouting(routing *fhir.Value, kind string) (fhir.Number, error) {
	parts := map[string]*fhir.Value{}
	for _, part := range routing.Get("extension").List() {
		parts[part.Get("url").Str()] = part
	}
	number, ok := fhir.ParseNumber(parts["nhsNumber"].Get("valueIdentifier").Get("value").Str())
	switch {
	case routing == nil:
		return "", invalid("The extension RoutingDemographics-1 must be given")
	case !ok:
		return "", errorCodes().InvalidNumber()
	case kind == withdrawal:
		return number, nil
	case parts["name"].Get("valueHumanName") == nil:
		return "", invalid("The extension RoutingDemographics-1 must have the name")
	case parts["birthDateTime"].Get("valueDateTime").Str() == "":
		return "", invalid("The extension RoutingDemographics-1 must have the birthDateTime")
	}
	return number, nil
}

func extension(v *fhir.Value, url string) *fhir.Value {
	for _, e := range v.Get("extension").List() {
		if e.Get("url").Str() == url {
			return e
		}
	}
	return nil
}

// checkResources checks the resource types against the catalogue, and requires a Patient except in a withdrawal.
func checkResources(t MessageType, kind string, entries []*fhir.Value) error {
	patient := kind == withdrawal
	for _, e := range entries {
		resource := e.Get("resource").Get("resourceType").Str()
		if !slices.Contains(t.Resources, resource) {
			return invalid("A message of " + t.Family + " cannot have a resource " + fhir.Truncate(resource))
		}
		patient = patient || resource == "Patient"
	}
	if !patient {
		return invalid("A message of " + t.Family + " must have the Patient")
	}
	return nil
}

// pack compresses with zstd. Publishing is too rare to justify pooling the encoder.
func pack(b []byte) ([]byte, error) {
	w, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	if err != nil {
		return nil, fmt.Errorf("events: compress: %w", err)
	}
	return w.EncodeAll(b, nil), w.Close()
}

// Unpack decompresses the body of a notification.
func Unpack(b []byte) ([]byte, error) {
	r, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(2*MaxMessageBytes))
	if err != nil {
		return nil, fmt.Errorf("events: decompress: %w", err)
	}
	defer r.Close()
	raw, err := r.DecodeAll(b, nil)
	if err != nil {
		return nil, ErrCorruptMessage
	}
	return raw, nil
}

// UnpackedSize returns the decompressed size of b, or 0 if its header does not state it.
func UnpackedSize(b []byte) int {
	var h zstd.Header
	if h.Decode(b) != nil {
		return 0
	}
	return int(h.FrameContentSize)
}

// ErrCorruptMessage means that a stored message cannot be decoded, or that one of its parts is missing.
var ErrCorruptMessage = errors.New("events: corrupt message")

// Pieces returns the writes that store a large message, or nil for a small one. Each needs its own transaction on the
// patient's shard, before Publish.
func (p Publication) Pieces(id string, now time.Time) (pieces []record.Write) {
	if p.small() {
		return nil
	}
	expiry := []record.Posting{record.Due(now.Add(partsKept))}
	for piece := range slices.Chunk(p.packed, partBytes) {
		key := Parts{Of: string(p.Person), ID: id}.Key(len(pieces))
		pieces = append(pieces, record.Write{Key: key, Version: 1, Body: piece, Postings: expiry})
	}
	return pieces
}

// partsKept is the lifetime of a part. It leaves time for an operator to resend a dead letter.
const partsKept = 30 * 24 * time.Hour

// DuePart is the timer that deletes an expired part.
func DuePart(tx *txn.Tx, key record.Key, _ time.Time) error {
	tx.BlindDelete(key)
	return nil
}

func (p Publication) small() bool { return len(p.packed) <= inlineBytes && p.size <= inlineRaw }

// Key returns the key of part n.
func (p Parts) Key(n int) record.Key {
	return service.Parts{Table: cmp.Or(p.Table, record.EventParts), ID: p.ID}.Key(p.Subject(), n)
}

// Subject returns the subject of the parts.
func (p Parts) Subject() record.Subject { return record.Subject(p.Of) }

// Read returns the concatenated parts.
func (p Parts) Read(r record.Reader) ([]byte, error) {
	var packed []byte
	for n := range p.Count {
		rec, found, err := r.Get(p.Key(n))
		if err != nil {
			return nil, err
		}
		if !found {
			return nil, ErrCorruptMessage
		}
		packed = append(packed, rec.Body...)
	}
	return packed, nil
}

// Publish handles $process-message. id must be unique to this publication.
func Publish(tx *txn.Tx, p Publication, id string, request record.RequestID) fhir.Response {
	m := Message{Event: p.Event, DeliveryID: id, Packed: p.packed}
	if !p.small() {
		m.Packed = nil
		m.Parts = &Parts{Of: string(p.Person), ID: id, Count: (len(p.packed) + partBytes - 1) / partBytes}
	}
	subject := record.Subject(p.Person)
	f := fact.Fact{Kind: fact.Message, Subject: subject, Detail: m.encode()}
	tx.Emit(f.Event())
	tx.SetOutcome(request, record.Outcome{Status: 202, Subject: subject})
	return fhir.Response{Status: 202}
}

// encode returns a length-prefixed JSON header, followed by the compressed Bundle.
func (m Message) encode() []byte {
	head, err := json.Marshal(m)
	if err != nil { // impossible for strings and numbers
		return nil
	}
	b := binary.AppendUvarint(nil, uint64(len(head)))
	return append(append(b, head...), m.Packed...)
}

// DecodeMessage decodes the published message in a fact.
func DecodeMessage(b []byte) (Message, error) {
	head, rest, ok := cutHead(b)
	var m Message
	if !ok || json.Unmarshal(head, &m) != nil {
		return Message{}, ErrCorruptMessage
	}
	m.Packed = rest
	return m, nil
}

func cutHead(b []byte) (head, rest []byte, ok bool) {
	length, n := binary.Uvarint(b)
	if n <= 0 || length > uint64(len(b)-n) {
		return nil, nil, false
	}
	return b[n : n+int(length)], b[n+int(length):], true
}

// PublishSignal handles POST /events.
func PublishSignal(tx *txn.Tx, e CloudEvent, request record.RequestID) fhir.Response {
	subject := SignalSubject(e)
	f := fact.Fact{Kind: fact.Signal, Subject: subject, Detail: e.JSON()}
	tx.Emit(f.Event())
	tx.SetOutcome(request, record.Outcome{Status: 200, Subject: subject, Note: []byte(e.ID)})
	return idResponse(200, e.ID)
}

// namedPatient matches the NHS number in a reference.
var namedPatient = regexp.MustCompile(`(?:^|/)Patient/(\d{10})\b|nhs-number(?:\||%7[Cc])(\d{10})\b`)

// SignalSubject returns the patient that a signal concerns, or else a subject derived from its ID. It also searches
// dataref, so that restrictions apply even if the publisher omits the subject.
func SignalSubject(e CloudEvent) record.Subject {
	if number, ok := fhir.ParseNumber(e.Subject); ok {
		return record.Subject(number)
	}
	for _, text := range [...]string{e.Subject, e.DataRef} {
		if named := namedPatient.FindStringSubmatch(text); named != nil {
			if number, ok := fhir.ParseNumber(named[1] + named[2]); ok {
				return record.Subject(number)
			}
		}
	}
	return record.Subject("event/" + uuidOf(e.Source, e.ID))
}
