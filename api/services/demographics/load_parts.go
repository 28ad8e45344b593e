package demographics

import (
	"encoding/binary"
	"iter"
	"math/bits"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// part is a part of a patient that a load compares and changes by itself. Every value belongs to exactly one. The
// numbers are stored, so add new parts at the end.
type part uint8

const (
	// Any line may state these statuses, and a whole Patient may leave them and the birth date unstated.
	partSecurity part = iota
	partDeath
	partNumberStatus
	partBirthDate
	partGender
	// These are the parts of the usual name.
	partTitle
	partFirstName
	partMiddleNames
	partSurname
	partSuffix
	// These are the parts of the home address. partLastLines has the fifth line and any others.
	partFirstLine
	partSecondLine
	partThirdLine
	partFourthLine
	partLastLines
	partPostcode

	partHomePhone
	partMobilePhone
	partWorkPhone
	partEmail
	partPractice

	// Only a whole Patient states the others. The notes are what it says about the items above besides their values,
	// such as the start of a period.
	partNameNotes
	partAddressNotes
	partTelecomNotes
	partPracticeNotes
	partOtherElements
	// partRegister has the former and the hidden values.
	partRegister
	partLanguage
	partPharmacy
	partOtherNames
	partOtherAddresses
	partOtherTelecoms
	partContacts
	partBirthOrder
	partManagingOrganisation
	partDispenser
	partSupplier
	partPreference
	partBirthPlace
	partOtherExtensions
	partCount
)

// digestBytes returns the size of a part's digest. Every patient has about twenty, so they are short. A change goes
// unnoticed if it leaves the digest the same, and so the values that often change by themselves have the longest.
func (p part) digestBytes() int {
	switch p {
	case partGender, partSecurity: // these are exact
		return 1
	case partTitle, partSuffix, partThirdLine, partFourthLine, partLastLines,
		partNameNotes, partAddressNotes, partTelecomNotes, partPracticeNotes:
		return 2
	case partSurname, partHomePhone, partMobilePhone, partWorkPhone, partEmail, partPractice, partPharmacy, partDeath,
		partNumberStatus:
		return 4
	}
	return 3
}

// partSet is a set of parts.
type partSet uint64

const (
	everyPart    partSet = 1<<partCount - 1
	nameParts    partSet = 1<<partTitle | 1<<partFirstName | 1<<partMiddleNames | 1<<partSurname | 1<<partSuffix
	lineParts    partSet = 1<<(partLastLines+1) - 1<<partFirstLine
	addressParts partSet = lineParts | 1<<partPostcode
	statusParts  partSet = 1<<partSecurity | 1<<partDeath | 1<<partNumberStatus
	// detailParts are those of the Patient itself, apart from the statuses.
	detailParts partSet = everyPart &^ statusParts &^ (1 << partRegister)
)

func (s partSet) has(p part) bool { return s&(1<<p) != 0 }

// with returns s with p added if holds is true.
func (s partSet) with(p part, holds bool) partSet {
	if holds {
		return s | 1<<p
	}
	return s
}

func (s partSet) all() iter.Seq[part] {
	return func(yield func(part) bool) {
		for rest := uint64(s); rest != 0; rest &= rest - 1 {
			if !yield(part(bits.TrailingZeros64(rest))) {
				return
			}
		}
	}
}

// partOf returns the part that a top-level element of a Patient belongs to. For a list with IDs or URLs it returns that
// of one item. The usual name counts as partSurname, and the home address as partPostcode.
func partOf(element string, item *fhir.Value) part {
	use := item.Get("use").Str()
	switch element {
	case "name":
		if use == "usual" {
			return partSurname
		}
		return partOtherNames
	case "address":
		if use == "home" {
			return partPostcode
		}
		return partOtherAddresses
	case "telecom":
		return partOfTelecom(item.Get("system").Str(), use)
	case "extension":
		return partOfExtension(item.Get("url").Str())
	case "gender":
		return partGender
	case "birthDate":
		return partBirthDate
	case "generalPractitioner":
		return partPractice
	case "contact":
		return partContacts
	case "multipleBirthInteger", "multipleBirthBoolean":
		return partBirthOrder
	case "managingOrganization":
		return partManagingOrganisation
	case "deceasedDateTime", "_deceasedDateTime", "deceasedBoolean":
		return partDeath
	}
	return partOtherElements
}

func partOfTelecom(system, use string) part {
	atHome := use == "home" || use == ""
	switch {
	case system == "email" && atHome:
		return partEmail
	case system != "phone":
		return partOtherTelecoms
	case atHome:
		return partHomePhone
	case use == "mobile":
		return partMobilePhone
	case use == "work":
		return partWorkPhone
	}
	return partOtherTelecoms
}

func partOfExtension(url string) part {
	switch canonicalURL(url) {
	case extensionDeath:
		return partDeath
	case extensionNominatedPharmacy:
		return partPharmacy
	case extensionPreferredDispenser:
		return partDispenser
	case extensionApplianceSupplier:
		return partSupplier
	case extensionNHSLanguage:
		return partLanguage
	case extensionPreference:
		return partPreference
	case extensionBirthPlace:
		return partBirthPlace
	}
	return partOtherExtensions
}

// statement is what a line, or a series of lines, says about a patient. It is stored, so neither its encoding nor the
// digests may change.
type statement struct {
	stated partSet
	// digests has a short hash of each stated part, which is 0 only for an empty one.
	digests [partCount]uint32
}

// differing returns the parts whose digests differ between two statements, whether or not they are stated.
func (s *statement) differing(other *statement) (parts partSet) {
	for p := range partCount {
		parts = parts.with(p, s.digests[p] != other.digests[p])
	}
	return parts
}

// changedSince returns the parts that s states, and that last lacks or has with another value.
func (s *statement) changedSince(last *statement) partSet {
	return s.stated & (^last.stated | s.differing(last))
}

// take copies some parts from another statement.
func (s *statement) take(from *statement, parts partSet) {
	s.stated |= parts
	for p := range parts.all() {
		s.digests[p] = from.digests[p]
	}
}

// append appends the parts that are not stated, which are few for most patients, and the digests that are not empty.
func (s *statement) append(b []byte) []byte {
	filled := s.stated & s.differing(&statement{})
	b = binary.AppendUvarint(b, uint64(everyPart&^s.stated))
	b = binary.AppendUvarint(b, uint64(filled))
	for p := range filled.all() {
		b = binary.LittleEndian.AppendUint32(b, s.digests[p])[:len(b)+p.digestBytes()]
	}
	return b
}

// decodeStatement reverses statement.append.
func decodeStatement(d *record.Decoder) (s statement) {
	s.stated = everyPart &^ partSet(d.Uvarint())
	for p := range (partSet(d.Uvarint()) & everyPart).all() {
		var digest [4]byte
		copy(digest[:], d.Take(p.digestBytes()))
		s.digests[p] = binary.LittleEndian.Uint32(digest[:])
	}
	return s
}

// partHashes collects the hashes of a patient's values. They are added up, so the order of a list does not count.
type partHashes [partCount]uint64

// hashParts hashes the details and the statuses in a Patient, apart from the status of its number. IDs of items do not
// count, and nor does the source's own versioning.
func hashParts(patient *fhir.Value) *partHashes {
	h := new(partHashes)
	for _, element := range patient.Properties {
		switch name, value := element.Name, element.Value; {
		case name == "resourceType", name == "id":
		case name == "meta":
			h[partOtherElements] += hashFields(value, "versionId", "lastUpdated", "security")
		case name == "gender":
			h[partGender] = uint64(slices.Index([]string{"male", "female", "other", "unknown"}, value.Str()) + 1)
		case listKey(name) != "":
			for _, item := range value.List() {
				h.addItem(partOf(name, item), item)
			}
		default:
			h[partOf(name, nil)] += hashPair(xxhash.Sum64String(name), hashValue(value))
		}
	}
	// A table states these statuses in other forms than FHIR, so only their meaning counts.
	if level := securityOf(patient)[0]; people.Security(level) != people.Unrestricted {
		h[partSecurity] = uint64(level)
	}
	h[partDeath] = 0
	if death := deathOfTree(patient); death.Dead {
		h.addText(partDeath, "died "+death.Day())
		if death.Formal {
			h.addText(partDeath, "registered")
		}
	}
	return h
}

// addItem hashes an item of a list, which belongs to the part p. The values that a table can state are hashed apart
// from the notes, so that a row and a whole Patient can be compared. The end of a period counts as a value.
func (h *partHashes) addItem(p part, item *fhir.Value) {
	switch p {
	case partSurname:
		h.addText(partSurname, item.Get("family").Str())
		h.addText(partTitle, strings.Join(textsIn(item.Get("prefix")), " "))
		h.addText(partSuffix, strings.Join(textsIn(item.Get("suffix")), " "))
		first, middle := splitGiven(item)
		h.addText(partFirstName, first)
		h.addText(partMiddleNames, strings.Join(middle, " "))
		h[partNameNotes] += hashFields(item, "id", "use", "family", "prefix", "suffix", "given")
	case partPostcode:
		for i, line := range item.Get("line").List() {
			h.addText(partFirstLine+part(min(i, int(partLastLines-partFirstLine))), line.Str())
		}
		h.addText(partPostcode, normalisePostcode(item.Get("postalCode").Str())+endOf(item))
		h[partAddressNotes] += hashFields(item, "id", "use", "line", "postalCode")
	case partHomePhone, partMobilePhone, partWorkPhone, partEmail:
		h.addText(p, withoutSpaces(item.Get("value").Str())+endOf(item))
		h[partTelecomNotes] += hashFields(item, "id", "use", "system", "value")
	case partPractice:
		identifier := item.Get("identifier")
		h.addText(p, strings.ToUpper(identifier.Get("value").Str())+endOf(identifier))
		h[partPracticeNotes] += hashFields(item, "id")
	default:
		h[p] += hashPair(1, hashFields(item, "id"))
	}
}

func (h *partHashes) addText(p part, text string) {
	if text != "" {
		h[p] += xxhash.Sum64String(text)
	}
}

// statement shortens the hashes to digests.
func (h *partHashes) statement(stated partSet) statement {
	s := statement{stated: stated}
	for p := range stated.all() {
		if h[p] != 0 {
			s.digests[p] = max(1, uint32(h[p]&(1<<(8*p.digestBytes())-1)))
		}
	}
	return s
}

func endOf(item *fhir.Value) string { return item.Get("period").Get("end").Str() }

// splitGiven returns the first word of a name's given names, and the others.
func splitGiven(name *fhir.Value) (first string, middle []string) {
	words := wordsIn(name.Get("given"))
	if len(words) == 0 {
		return "", nil
	}
	return words[0], words[1:]
}

// deathOfTree is people.DeathOf for a parsed Patient.
func deathOfTree(patient *fhir.Value) people.Death {
	d := people.Death{Date: patient.Get("deceasedDateTime").Str()}
	flag := patient.Get("deceasedBoolean")
	d.Dead = d.Date != "" || flag != nil && flag.Text == "true"
	for _, e := range patient.Get("extension").List() {
		if partOf("extension", e) == partDeath {
			d.Formal = d.Formal || deathCode(e) == deathFormal
			d.Dead = d.Dead || d.Formal || deathCode(e) == deathInformal
		}
	}
	return d
}

// hashFields hashes the fields of an object in any order, except those that are named. The object may be nil.
func hashFields(object *fhir.Value, except ...string) (sum uint64) {
	if object == nil {
		return 0
	}
	for _, p := range object.Properties {
		if !slices.Contains(except, p.Name) {
			sum += hashPair(xxhash.Sum64String(p.Name), hashValue(p.Value))
		}
	}
	return sum
}

func hashValue(v *fhir.Value) uint64 {
	if isObject(v) {
		return hashFields(v)
	}
	sum := xxhash.Sum64String(v.Text)
	for _, item := range v.Items {
		sum = hashPair(sum, hashValue(item))
	}
	return sum
}

func hashPair(a, b uint64) uint64 {
	var pair [16]byte
	binary.LittleEndian.PutUint64(pair[:], a)
	binary.LittleEndian.PutUint64(pair[8:], b)
	return xxhash.Sum64(pair[:])
}
