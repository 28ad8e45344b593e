package demographics

import (
	"bytes"
	"slices"
	"strconv"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/storage/record"
)

// Load decides create-or-replace of one person by NHS number: 201 for a new one,
// which keeps the version that it came with (1 without), 200 for a replaced one,
// whose version is the old one plus one. It takes no claim and looks for no
// duplicate: what is loaded has its number already. A person who is stored just so
// already is answered 200 with the version that is stored, and nothing is written:
// a load may be started again.
//
// Errors: *UnaskedError for a person with several numbers whose restriction may end; an *fhir.Issue for a test number that
// another person has.
//
// Patient and register are one mutation: a person is loaded wholly or not at all. Others
// are told of what a load changes only when the seed asks for it (pds.announce): filling
// a cluster with millions of people is no change of theirs.
func Load(r record.Reader, s Seed) (fhir.Decision, error) {
	patient := record.Key{Subject: s.Subject(), Table: record.Demographics}
	register := record.Key{Subject: s.Subject(), Table: record.Register}
	old, found, err := r.Get(patient)
	if err != nil {
		return fhir.Decision{}, err
	}
	s, conditions, err := s.secure(r, old)
	if err != nil {
		return fhir.Decision{}, err
	}
	conditions = append(conditions, record.Read{Key: patient, Version: old.Version})
	var oldRegister record.Record
	if found { // a register is only ever written with its Patient
		if oldRegister, _, err = r.Get(register); err != nil {
			return fhir.Decision{}, err
		}
		conditions = append(conditions, record.Read{Key: register, Version: oldRegister.Version})
	}
	p := Person{
		Number: s.number, Version: max(s.version, 1), Register: s.register, Status: s.status,
		Before: old, RegisterBefore: oldRegister, tidy: true,
	}
	status := 201
	if found {
		if err := s.checkOwner(old.Body); err != nil {
			return fhir.Decision{}, err
		}
		status, p.Version = 200, old.Version
		if same, err := s.isStored(p); same || err != nil {
			return fhir.Decision{Answer: fhir.Answer{Status: status, Version: p.Version, Body: s.body(p.Version)}}, err
		}
		p.Version++
	}
	p.Body = s.body(p.Version)
	writes, err := PersonWrites(p)
	if err != nil {
		return fhir.Decision{}, err
	}
	var events []record.Event
	if s.announce && found {
		if events, err = p.facts(); err != nil {
			return fhir.Decision{}, err
		}
	}
	return fhir.Decision{
		Mutation: record.Mutation{
			Events:  events,
			Subject: s.Subject(),
			Reads:   conditions,
			Writes:  writes,
		},
		Answer: fhir.Answer{Status: status, Version: p.Version, Body: p.Body},
	}, nil
}

// isStored reports whether writing p, with the version that is stored, would change nothing. The
// bodies are compared first, which nearly always settles it for less than making the writes.
func (s Seed) isStored(p Person) (bool, error) {
	version, rest := bytes.CutPrefix(p.Before.Body, s.before)
	if !rest || !bytes.HasSuffix(version, s.after) {
		return false, nil
	}
	if p.Body = s.body(p.Version); !bytes.Equal(p.Body, p.Before.Body) {
		return false, nil
	}
	writes, err := PersonWrites(p)
	if err != nil {
		return false, err
	}
	kept := map[record.Table]record.Record{record.Demographics: p.Before, record.Register: p.RegisterBefore}
	for _, w := range writes {
		if !bytes.Equal(w.Body, kept[w.Key.Table].Body) || !bytes.Equal(w.Attributes, kept[w.Key.Table].Attributes) {
			return false, nil
		}
	}
	return true, nil
}

// body is the Patient's JSON as its version.
func (s Seed) body(version uint64) []byte {
	return slices.Concat(s.before, strconv.AppendUint(nil, version, 10), s.after)
}

// LoadRelatedPersons decides that a person's related people are these RelatedPerson
// resources and no others. Each is found by its id; the error names the one at fault.
func LoadRelatedPersons(r record.Reader, number fhir.Number, resources [][]byte) (fhir.Decision, error) {
	subject := record.Subject(number)
	m := record.Mutation{Subject: subject}
	keep := map[string]bool{}
	for i, body := range resources {
		v, err := fhir.ParseJSON(body)
		path := strconv.Itoa(i)
		if err != nil {
			return fhir.Decision{}, issues.NewIssue(issues.CodeInvalidValue, "Invalid value - "+err.Error()+" in field '"+path+"'")
		}
		id := v.Get("id").Str()
		if id == "" || len(id) > maxListItems*4 || keep[id] {
			return fhir.Decision{}, seedFault(v.Get("id"), path+"/id")
		}
		keep[id] = true
		key := record.Key{Subject: subject, Table: record.RelatedPersons, Rest: id}
		old, _, err := r.Get(key)
		if err != nil {
			return fhir.Decision{}, err
		}
		m.Reads = append(m.Reads, record.Read{Key: key, Version: old.Version})
		m.Writes = append(m.Writes, record.Write{Key: key, Version: old.Version + 1, KeepHistory: true, Body: v.JSON()})
	}
	for rec, err := range r.Scan(subject, record.RelatedPersons) {
		if err != nil {
			return fhir.Decision{}, err
		}
		if !keep[rec.Key.Rest] {
			m.Reads = append(m.Reads, record.Read{Key: rec.Key, Version: rec.Version})
			m.Writes = append(m.Writes, record.Write{Key: rec.Key})
		}
	}
	return fhir.Decision{Mutation: m, Answer: fhir.Answer{Status: 200}}, nil
}
