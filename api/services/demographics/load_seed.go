package demographics

import (
	"bytes"
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// MaxSeedBytes is the maximum size of one patient in a load.
const MaxSeedBytes = 256 << 10

// maxSeedItems bounds each list of a loaded Patient.
const maxSeedItems = MaxFormer

// Seed is a validated and normalised patient, ready to load.
type Seed struct {
	number fhir.Number
	// before and after are the Patient's JSON on either side of its version number.
	before, after []byte
	// version is meta.versionId; 0 when it has none.
	version  uint64
	register Register
	status   people.Status
	// statesValidity means that the input sets pds.invalidated, to either value.
	statesValidity bool
	// alive means that the input states that the patient has not died.
	alive bool
	// keepsMerge means that the input's format cannot state a merge.
	keepsMerge bool
	// If set, fields are the only details that the input states. A stored patient keeps the others.
	fields fieldSet
	// statement is the encoding of what a line, or a seed with fields, says about its patient.
	statement []byte
	// text is the line as it was sent. An import, which meets no hashes of release 0.10, does not keep it.
	text []byte
	// isLine means that the seed is a line of a load. forced and mixed are then as in LineOptions.
	isLine, forced, mixed bool
	// merged means that the Patient is the result of mergeLine, and has values of the stored one.
	merged bool
	// byBackOffice means that the seed is a merge by the back office, which may overrule its earlier decisions.
	byBackOffice bool
	// announce makes the load send event messages.
	announce bool
	// earlier means that the seed is an earlier version, which is ignored if the patient has that version or a later one.
	earlier bool
	// now is when the seed was parsed, or zero.
	now time.Time
	// security is the confidentiality that the input specifies, or 0.
	security people.Security
	// If set, noted is the state of the seed's number before its merge was recorded along the chain.
	noted *UnrecordedMergeError
	// If set, separation has the version of the survivor that the seed's number leaves.
	separation *separationError
	// ownID is the source ID of a patient with a derived test number.
	ownID string
	// If set, mergedSecurity holds what the patient inherits from the numbers merged into this one.
	mergedSecurity *MergedSecurityError
}

// Subject returns the patient's NHS number.
func (s Seed) Subject() record.Subject { return record.Subject(s.number) }

// ParseSeed parses a Patient, or an object with the fields resource and pds. An error is an *fhir.Issue that names the
// invalid field.
//
// It requires only that the Patient can be stored, indexed and returned as valid FHIR. Loaded data is often decades old,
// and breaks the rules for new data.
func ParseSeed(line []byte) (Seed, error) { return ParseSeedAt(line, time.Time{}) }

// ParseSeedAt is like ParseSeed, but moves names, addresses and contact points that have ended by now to the history.
func ParseSeedAt(line []byte, now time.Time) (Seed, error) { return readSeed(line, Seed{now: now}) }

func parseSeedJSON(line []byte) (*fhir.Value, error) {
	if len(line) > MaxSeedBytes {
		return nil, issues.NewIssue(issues.CodeInvalidValue, "Invalid value - the person is over "+strconv.Itoa(MaxSeedBytes)+" bytes")
	}
	v, err := fhir.ParseJSON(line)
	if err != nil {
		return nil, issues.NewIssue(issues.CodeInvalidValue, "Invalid value - "+err.Error())
	}
	return v, nil
}

// readSeed parses, validates and normalises a line. s has the time and the options.
func readSeed(line []byte, s Seed) (Seed, error) {
	v, err := parseSeedJSON(line)
	if err != nil {
		return Seed{}, err
	}
	patient, path := v, ""
	if resource := v.Get("resource"); resource != nil {
		if err := s.parsePDS(v); err != nil {
			return Seed{}, err
		}
		patient = resource
		if s.fields == 0 { // the author of a table has never seen the object around its rows
			path = "resource/"
		}
	}
	if err := (seedForm{&s, patient, path, s.now}).readPatient(); err != nil {
		return s, err
	}
	if s.isLine || s.fields != 0 {
		statement := s.statementOf(patient)
		s.statement = statement.append(make([]byte, 0, 96))
	}
	return s, nil
}

// readPatient validates and normalises the Patient.
func (f seedForm) readPatient() error {
	s, p, at := f.Seed, f.patient, f.at
	if p.Get("resourceType").Str() != "Patient" {
		return seedError(p.Get("resourceType"), at+"resourceType")
	}
	// These fields must be arrays of objects.
	for _, name := range []string{"identifier", "name", "address", "telecom", "contact", "generalPractitioner", "extension"} {
		if v := p.Get(name); v != nil {
			if err := checkObjects(v, at+name); err != nil {
				return err
			}
		}
	}
	if err := f.readNumber(); err != nil {
		return err
	}
	if into, merged := s.Merges(); merged && into == s.Subject() {
		return issues.InvalidValue(string(s.number), "pds/supersededBy")
	}
	if err := f.readLinks(); err != nil {
		return err
	}
	if v := p.Get("meta").Get("versionId"); v != nil {
		n, err := strconv.ParseUint(v.Str(), 10, 64)
		if err != nil || n == 0 || n > math.MaxInt64 {
			return seedError(v, at+"meta/versionId")
		}
		s.version = n
	}
	if err := checkSimple(p, at); err != nil {
		return err
	}
	if err := f.normalise(); err != nil {
		return err
	}
	assignItemIDs(p)
	if code := p.Get("meta").Get("security").At(0).Get("code").Str(); code != "" {
		s.security = people.Security(code[0])
	}
	s.write(p)
	return nil
}

// write encodes the Patient with a gap for its version, which each run of the transaction fills in.
func (s *Seed) write(p *fhir.Value) {
	meta := p.Get("meta")
	if !isObject(meta) {
		meta = fhir.NewObject()
		p.Set("meta", meta)
	}
	// Numbers are encoded verbatim, so this marker is the only zero byte in the JSON.
	meta.Set("versionId", &fhir.Value{Kind: fhir.KindNumber, Text: "\"\x00\""})
	body := p.JSON()
	at := bytes.IndexByte(body, 0)
	s.before, s.after = body[:at:at], body[at+1:]
}

// assignItemIDs assigns deterministic IDs to list items that have none. A PATCH needs the ID to change an item, and a usual
// name cannot be corrected in any other way.
func assignItemIDs(p *fhir.Value) {
	var nameless []*fhir.Value
	each := func(yield func(item *fhir.Value, id string)) {
		for _, list := range baseLists() {
			if listKey(list) == "id" {
				for _, item := range p.Get(list).List() {
					yield(item, item.Get("id").Str())
				}
			}
		}
	}
	each(func(item *fhir.Value, id string) {
		if id == "" {
			nameless = append(nameless, item)
		}
	})
	if len(nameless) == 0 { // as in most loads
		return
	}
	ids := objectIDs{next: func() string { return "" }, used: map[string]bool{"": true}}
	each(func(_ *fhir.Value, id string) { ids.used[id] = true })
	for _, item := range nameless {
		item.SetFirst("id", fhir.NewString(ids.make()))
	}
}

// seedError returns the error for a missing or invalid value.
func seedError(v *fhir.Value, path string) error {
	if v == nil {
		return issues.MissingValue(path)
	}
	return issues.InvalidValue(valueText(v), path)
}

// checkSimple validates the indexed scalar fields.
func checkSimple(p *fhir.Value, at string) error {
	for _, m := range []struct {
		name string
		ok   func(string) bool
	}{
		{"birthDate", func(t string) bool { _, ok := fhir.ParseDate(t); return ok }},
		{"deceasedDateTime", func(t string) bool { _, ok := fhir.ParseDateTime(t); return ok }},
		{"gender", isGender},
	} {
		if v := p.Get(m.name); v != nil && !m.ok(v.Str()) {
			return seedError(v, at+m.name)
		}
	}
	return nil
}

// readSecurity reduces the security labels to the strictest confidentiality, because readers look only at the first.
// HL7's ordinary levels count as no label, so they lift no restriction. It rejects a malformed or unknown label, because
// ignoring that could leave the patient unrestricted.
func (f seedForm) readSecurity() error {
	meta := f.patient.Get("meta")
	if !absent(meta) && !isObject(meta) {
		return seedError(meta, f.at+"meta")
	}
	labels := meta.Get("security")
	if absent(labels) {
		return nil
	}
	if !isArray(labels) {
		return issues.MissingValue(f.at + "meta/security/0/code")
	}
	const ascending = "ULMNRV"
	var strictest *fhir.Value
	for i, label := range labels.Items {
		code, system := label.Get("code").Str(), label.Get("system").Str()
		known := true
		switch code {
		case "HTEST", "HRELIABLE", "RELIABLE", "PATAST", "PATRPT", "PROAST", "PRORPT", "MAPPED", "SYNTAC":
			continue // these describe the origin of the data, and restrict nothing
		case "U", "R", "V":
		case "L", "M", "N":
			known = system == "" || strings.HasSuffix(system, "Confidentiality") || system == confidentialityOID
		default:
			known = false
		}
		if !known {
			return seedError(label.Get("code"), f.at+indexed("meta/security", i)+"/code")
		}
		if strings.Index(ascending, code) >= strings.Index(ascending, strictest.Get("code").Str()) {
			strictest = label
		}
	}
	switch strictest.Get("code").Str() {
	case "U", "R", "V":
		labels.Items = append(labels.Items[:0], strictest)
	default:
		meta.Delete("security")
	}
	return nil
}

// confidentialityOID is the older name of HL7's system of confidentiality codes.
const confidentialityOID = "urn:oid:2.16.840.1.113883.5.25"

func isGender(text string) bool {
	switch text {
	case "male", "female", "other", "unknown":
		return true
	}
	return false
}

func checkObjects(list *fhir.Value, path string) error {
	if !isArray(list) {
		return seedError(list, path)
	}
	if len(list.Items) > maxSeedItems {
		return issues.TooManyValues(tooLong, path)
	}
	for i, item := range list.Items {
		if !isObject(item) {
			return seedError(item, path+"/"+strconv.Itoa(i))
		}
	}
	return nil
}

// parsePDS parses the pds object. It rejects unknown fields, so that a misspelling does not lose data silently.
func (s *Seed) parsePDS(v *fhir.Value) error {
	if err := onlyMembers(v, "resource", "pds"); err != nil {
		return err
	}
	pds := v.Get("pds")
	if absent(pds) {
		return nil
	}
	if !isObject(pds) {
		return seedError(pds, "pds")
	}
	if err := onlyMembers(pds, "history", "hidden", "supersededBy", "invalidated", "announce", "earlier", "fields"); err != nil {
		return err
	}
	if err := s.readFields(pds); err != nil {
		return err
	}
	if err := s.readStatus(pds); err != nil {
		return err
	}
	if announce := pds.Get("announce"); announce != nil && announce.Kind != fhir.KindBool {
		return seedError(announce, "pds/announce")
	}
	s.announce = pds.Get("announce") != nil && pds.Get("announce").Text == "true"
	if earlier := pds.Get("earlier"); earlier != nil {
		if earlier.Kind != fhir.KindBool || s.status.State == people.Superseded {
			return seedError(earlier, "pds/earlier")
		}
		s.earlier = earlier.Text == "true"
	}
	var err error
	if s.register.History, err = readValues(pds.Get("history"), "pds/history"); err != nil {
		return err
	}
	s.register.Hidden, err = readValues(pds.Get("hidden"), "pds/hidden")
	return err
}

func onlyMembers(v *fhir.Value, names ...string) error {
next:
	for _, p := range v.Properties {
		for _, name := range names {
			if p.Name == name {
				continue next
			}
		}
		return issues.AdditionalProperties(fhir.Truncate(p.Name))
	}
	return nil
}

// readStatus parses the status. supersededBy takes precedence over invalidated.
func (s *Seed) readStatus(pds *fhir.Value) error {
	switch v := pds.Get("invalidated"); {
	case absent(v):
	case v.Kind != fhir.KindBool:
		return seedError(v, "pds/invalidated")
	case v.Text == "true":
		s.status = people.Status{State: people.Invalidated}
	}
	s.statesValidity = !absent(pds.Get("invalidated"))
	by := pds.Get("supersededBy")
	if absent(by) {
		return nil
	}
	number, ok := fhir.ReadNumber(by.Str())
	if !ok {
		return seedError(by, "pds/supersededBy")
	}
	s.status = people.Status{State: people.Superseded, MergedInto: number}
	return nil
}

func readValues(v *fhir.Value, path string) (Values, error) {
	var out Values
	if absent(v) {
		return out, nil
	}
	if !isObject(v) {
		return out, seedError(v, path)
	}
	if err := onlyMembers(v, "name", "address", "telecom", "gender", "birthDate"); err != nil {
		return out, err
	}
	var err error
	read := func(name string, into *[]json.RawMessage) {
		list := v.Get(name)
		if err != nil || absent(list) {
			return
		}
		if err = checkObjects(list, path+"/"+name); err != nil {
			return
		}
		for _, item := range list.Items {
			*into = append(*into, item.JSON())
		}
	}
	read("name", &out.Name)
	read("address", &out.Address)
	read("telecom", &out.Telecom)
	if err == nil {
		out.Gender, err = readTexts(v.Get("gender"), path+"/gender")
	}
	if err == nil {
		out.BirthDate, err = readTexts(v.Get("birthDate"), path+"/birthDate")
	}
	return out, err
}

func readTexts(list *fhir.Value, path string) ([]string, error) {
	if absent(list) {
		return nil, nil
	}
	if !isArray(list) || len(list.Items) > maxSeedItems {
		return nil, seedError(list, path)
	}
	var out []string
	for i, item := range list.Items {
		if !isString(item) {
			return nil, seedError(item, path+"/"+strconv.Itoa(i))
		}
		out = append(out, item.Text)
	}
	return out, nil
}
