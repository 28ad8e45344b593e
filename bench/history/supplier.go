package history

import (
	"encoding/binary"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/google/uuid"
)

// The prefixes and systems of the national profiles.
const (
	ids        = "https://fhir.nhs.uk/Id/"
	structures = "https://fhir.nhs.uk/StructureDefinition/"
	codes      = "https://fhir.nhs.uk/CodeSystem/"
	hl7        = "http://terminology.hl7.org/CodeSystem/"
	snomed     = "http://snomed.info/sct"
	uuidSystem = "https://tools.ietf.org/html/rfc4122"
)

// supplier describes how one supplier's system writes its messages.
type supplier struct {
	software, version string
	timeLayout        string
	// If set, sorted orders fields alphabetically, and capitals writes UUIDs and names in upper case.
	sorted, capitals bool
	// If set, displays gives every coding its display, and verbose adds optional elements.
	displays, verbose bool
	// If set, partiesFirst puts the patient and the sender before the clinical entries of a Bundle.
	partiesFirst bool
	// If set, freshIDs gives the entries of a summary new IDs in every upload.
	freshIDs bool
	// indent is the indentation of a summary's XHTML. If it is empty, the XHTML has no line breaks.
	indent string
}

var suppliers = [...]supplier{
	{software: "Alder Clinical", version: "9.21.4", timeLayout: "2006-01-02T15:04:05+00:00", displays: true,
		indent: "    "},
	{
		software: "Birchwood One", version: "2024.3.118", timeLayout: "2006-01-02T15:04:05.000Z",
		capitals: true, displays: true, verbose: true, freshIDs: true,
	},
	{
		software: "Cedar Health", version: "5.0", timeLayout: "2006-01-02T15:04:05Z",
		sorted: true, partiesFirst: true, indent: "  ",
	},
	{
		software: "Damson Connect", version: "14.7.2-b", timeLayout: "2006-01-02T15:04:05.0000000+00:00",
		displays: true, verbose: true, partiesFirst: true, freshIDs: true, indent: " ",
	},
}

func (s *supplier) encode(o object) []byte { return o.append(make([]byte, 0, 8<<10), s.sorted) }

func (s *supplier) time(t time.Time) string { return t.UTC().Format(s.timeLayout) }

// text returns a name or a UUID in the supplier's case.
func (s *supplier) text(text string) string {
	if s.capitals {
		return strings.ToUpper(text)
	}
	return text
}

func (s *supplier) uuid(rng *rand.Rand) string {
	var id uuid.UUID
	binary.BigEndian.PutUint64(id[:], rng.Uint64())
	binary.BigEndian.PutUint64(id[8:], rng.Uint64())
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80
	return s.text(id.String())
}

// term is a code with its display.
type term struct{ code, display string }

func (s *supplier) coding(system string, t term) object {
	return object{"system", system, "code", t.code, "display", when(s.displays || system == snomed, t.display)}
}

func (s *supplier) concept(system string, t term) object {
	return object{"coding", list{s.coding(system, t)}}
}

// extension returns a national extension whose value is a national code.
func (s *supplier) extension(name, system string, t term) object {
	return object{"url", structures + name, "valueCoding", s.coding(codes+system, t)}
}

func identifier(system, value string) object { return object{"system", system, "value", value} }

// logical returns a reference by a national identifier.
func logical(system, value string) object { return object{"identifier", identifier(ids+system, value)} }

func reference(id string) object { return object{"reference", "urn:uuid:" + id} }

func (s *supplier) entry(id string, resource object) object {
	if s.verbose {
		resource = append(object{resource[0], resource[1], "id", id}, resource[2:]...)
	}
	return object{"fullUrl", "urn:uuid:" + id, "resource", resource}
}

// entries returns the entries of a Bundle in the supplier's order.
func (s *supplier) entries(first object, clinical, parties list) list {
	if s.partiesFirst {
		return append(append(list{first}, parties...), clinical...)
	}
	return append(append(list{first}, clinical...), parties...)
}
