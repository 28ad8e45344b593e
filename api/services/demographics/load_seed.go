package demographics

import (
	"bytes"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// MaxSeedBytes bounds one person of a load.
const MaxSeedBytes = 256 << 10

// maxSeedItems bounds each list of a loaded Patient.
const maxSeedItems = MaxFormer

// Seed is a person to load, checked: a stored record as it is to be.
type Seed struct {
	number fhir.Number
	// before and after are the Patient's JSON, between them stands its version.
	before, after []byte
	// version is meta.versionId; 0 when it has none.
	version  uint64
	register Register
	status   people.Status
	// announce: others are told of what the load changes.
	announce bool
	// security is what the line says of confidentiality; 0 when it says nothing.
	security people.Security
	// noted: the numbers on the way of its merge were noted since then.
	noted *UnnotedError
	// ownID is the id that the number was made from; "" when it is the person's own.
	ownID string
	// asked: what the numbers that were merged into the person's said.
	asked *UnaskedError
}

// Subject is whom the seed is about.
func (s Seed) Subject() record.Subject { return record.Subject(s.number) }

// ParseSeed reads one person: a Patient, or the sandbox's form {resource, pds}.
// The error is an *fhir.Issue that names the field at fault. Nothing more is asked
// of a Patient than that it can be stored, found and answered with: what is loaded
// comes from systems that kept it for decades, and a quarter of it breaks a rule
// that binds new data.
func ParseSeed(line []byte) (Seed, error) { return ParseSeedAt(line, time.Time{}) }

// ParseSeedAt is ParseSeed at a time: names, addresses and contacts that have ended by then are history.
func ParseSeedAt(line []byte, now time.Time) (Seed, error) {
	if len(line) > MaxSeedBytes {
		return Seed{}, issues.NewIssue(issues.CodeInvalidValue, "Invalid value - the person is over "+strconv.Itoa(MaxSeedBytes)+" bytes")
	}
	v, err := fhir.ParseJSON(line)
	if err != nil {
		return Seed{}, issues.NewIssue(issues.CodeInvalidValue, "Invalid value - "+err.Error())
	}
	var s Seed
	patient, path := v, ""
	if resource := v.Get("resource"); resource != nil {
		patient, path = resource, "resource/"
		if err := s.readBeside(v); err != nil {
			return Seed{}, err
		}
	}
	err = seedForm{&s, patient, path, now}.readPatient()
	return s, err
}

// readPatient checks the Patient itself.
func (f seedForm) readPatient() error {
	s, p, at := f.Seed, f.patient, f.at
	if p.Get("resourceType").Str() != "Patient" {
		return seedFault(p.Get("resourceType"), at+"resourceType")
	}
	// What the contract says is a list of objects has to be one.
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
			return seedFault(v, at+"meta/versionId")
		}
		s.version = n
	}
	if err := checkSimple(p, at); err != nil {
		return err
	}
	if err := f.tidy(); err != nil {
		return err
	}
	// Address lines that say nothing (contract 1.8) go on the way in, as in POST and PATCH: what is stored is what is
	// answered, and a read decodes nothing.
	for _, address := range p.Get("address").List() {
		if lines := address.Get("line"); isArray(lines) {
			lines.Items = slices.DeleteFunc(lines.Items, func(line *fhir.Value) bool { return line.Str() == "" && line.Kind == fhir.KindString })
			if len(lines.Items) == 0 {
				address.Delete("line")
			}
		}
	}
	nameItems(p)
	if code := p.Get("meta").Get("security").At(0).Get("code").Str(); code != "" {
		s.security = people.Security(code[0])
	}
	s.write(p)
	return nil
}

// write keeps the Patient's JSON. Which version it gets is known when the load is decided,
// and may be another each time that it is.
func (s *Seed) write(p *fhir.Value) {
	meta := p.Get("meta")
	if !isObject(meta) {
		meta = fhir.NewObject()
		p.Set("meta", meta)
	}
	// A number is written as it stands, and no other part of JSON has a zero byte.
	meta.Set("versionId", &fhir.Value{Kind: fhir.KindNumber, Text: "\"\x00\""})
	body := p.JSON()
	at := bytes.IndexByte(body, 0)
	s.before, s.after = body[:at:at], body[at+1:]
}

// nameItems gives the items that came without an id one: an update names by it what it means, and a
// usual name can only be corrected so. The same seed gets the same ids.
func nameItems(p *fhir.Value) {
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

// seedFault says that a value is missing, or which value cannot be.
func seedFault(v *fhir.Value, path string) error {
	if v == nil {
		return issues.MissingValue(path)
	}
	return issues.InvalidValue(valueText(v), path)
}

// checkSimple checks the members that are found by or compared and are not lists.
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
			return seedFault(v, at+m.name)
		}
	}
	// A confidentiality that cannot be read is refused, since none means that everybody may see where the person
	// lives; so are two, of which only the first would count.
	meta := p.Get("meta")
	if absent(meta) {
		return nil
	}
	if !isObject(meta) {
		return seedFault(meta, at+"meta")
	}
	security := meta.Get("security")
	if absent(security) {
		return nil
	}
	if len(security.List()) > 1 {
		return issues.TooManyValues(pythonValue(security), at+"meta/security")
	}
	switch v := security.At(0).Get("code"); v.Str() {
	case "U", "R", "V":
		return nil
	default:
		return seedFault(v, at+"meta/security/0/code")
	}
}

func isGender(text string) bool {
	switch text {
	case "male", "female", "other", "unknown":
		return true
	}
	return false
}

func checkObjects(list *fhir.Value, path string) error {
	if !isArray(list) {
		return seedFault(list, path)
	}
	if len(list.Items) > maxSeedItems {
		return issues.TooManyValues(tooLong, path)
	}
	for i, item := range list.Items {
		if !isObject(item) {
			return seedFault(item, path+"/"+strconv.Itoa(i))
		}
	}
	return nil
}

// readBeside reads what stands beside the Patient: pds, and nothing else, so that a
// misspelt member is not a lost one.
func (s *Seed) readBeside(v *fhir.Value) error {
	if err := onlyMembers(v, "resource", "pds"); err != nil {
		return err
	}
	pds := v.Get("pds")
	if absent(pds) {
		return nil
	}
	if !isObject(pds) {
		return seedFault(pds, "pds")
	}
	if err := onlyMembers(pds, "history", "hidden", "supersededBy", "invalidated", "announce"); err != nil {
		return err
	}
	if err := s.readStatus(pds); err != nil {
		return err
	}
	if announce := pds.Get("announce"); announce != nil && announce.Kind != fhir.KindBool {
		return seedFault(announce, "pds/announce")
	}
	s.announce = pds.Get("announce") != nil && pds.Get("announce").Text == "true"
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
		return issues.AdditionalProperties(fhir.Shortened(p.Name))
	}
	return nil
}

// readStatus: a number that is superseded is so, whether or not it was also marked
// invalid (contract 1.5).
func (s *Seed) readStatus(pds *fhir.Value) error {
	switch v := pds.Get("invalidated"); {
	case absent(v):
	case v.Kind != fhir.KindBool:
		return seedFault(v, "pds/invalidated")
	case v.Text == "true":
		s.status = people.Status{State: people.Invalidated}
	}
	by := pds.Get("supersededBy")
	if absent(by) {
		return nil
	}
	number, ok := fhir.ReadNumber(by.Str())
	if !ok {
		return seedFault(by, "pds/supersededBy")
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
		return out, seedFault(v, path)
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
		return nil, seedFault(list, path)
	}
	var out []string
	for i, item := range list.Items {
		if !isString(item) {
			return nil, seedFault(item, path+"/"+strconv.Itoa(i))
		}
		out = append(out, item.Text)
	}
	return out, nil
}
