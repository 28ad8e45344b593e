package demographics

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Load creates or replaces a patient by NHS number, without a claim or a duplicate search. A new patient gets status
// 201 and keeps the seed's version, or 1. A replaced patient gets 200 and the next version. If nothing would change,
// Load returns 200 and keeps the version, so a load can be restarted.
//
// The Patient and its register are written atomically. A line that changes a stored patient is signalled to
// subscribers. Event messages are sent only if the seed sets pds.announce.
//
// It returns a *MergedSecurityError if it must first read the patient's merged numbers, and an *fhir.Issue if a test
// number collides or the seed would undo a status that a load may not undo.
func Load(tx *txn.Tx, s Seed) (fhir.Response, error) {
	old, _, err := tx.Get(people.Key(s.number))
	if err != nil {
		return fhir.Response{}, err
	}
	return s.apply(tx, old, Seed.replace)
}

// replace stores the seed in place of the Patient old, whose version is 0 if there is none.
func (s Seed) replace(tx *txn.Tx, old record.Record) (fhir.Response, error) {
	s, err := s.withStatuses(tx, old)
	if err != nil {
		return fhir.Response{}, err
	}
	if old.Version == 0 {
		return s.create(tx)
	}
	oldRegister, _, err := tx.Get(record.Key{Subject: s.Subject(), Table: record.Register})
	if err != nil {
		return fhir.Response{}, err
	}

	p := Person{
		Number: s.number, Version: old.Version, Register: s.register, Status: s.status,
		Before: old, RegisterBefore: oldRegister, tidy: !s.merged,
	}
	if s.merged {
		// The values that a forced line replaces may never have been the patient's.
		p.Now, p.keepsFormer = s.now, s.fields != 0 && !s.forced
	}
	same, err := s.isStored(p)
	if err != nil {
		return fhir.Response{}, err
	}
	if same {
		return fhir.Response{Status: 200, Version: p.Version, Body: s.body(p.Version)}, nil
	}

	p.Version = max(tx.NextVersion(old.Key, old.Version), s.lastRead(old)+1)
	p.Body = s.body(p.Version)
	writes, err := PersonWrites(p)
	if err != nil {
		return fhir.Response{}, err
	}
	tx.BlindWrite(writes...)
	p.Now = s.now // decides whether a registration has ended
	return fhir.Response{Status: 200, Version: p.Version, Body: p.Body}, s.emitFacts(tx, p)
}

// emitFacts emits the events for a change that the seed has made, if any are due.
func (s Seed) emitFacts(tx *txn.Tx, p Person) error {
	switch {
	case s.announce:
		return p.emitFacts(tx)
	case s.isLine && !s.mixed:
		return p.emitFactsWith(tx, []byte(fact.FromLoad))
	}
	return nil
}

// create stores the seed as a new patient.
func (s Seed) create(tx *txn.Tx) (fhir.Response, error) {
	p := Person{Number: s.number, Version: s.version, Register: s.register, Status: s.status, tidy: true}
	if p.Version == 0 {
		p.Version = tx.FirstVersion()
	}
	p.Body = s.body(p.Version)
	writes, err := PersonWrites(p)
	if err != nil {
		return fhir.Response{}, err
	}
	tx.BlindWrite(writes...)
	return fhir.Response{Status: 201, Version: p.Version, Body: p.Body}, nil
}

// Put is Load without the response. Use Store for a seed that may merge NHS numbers.
func (s Seed) Put(tx *txn.Tx) error {
	_, err := Load(tx, s)
	return err
}

// isStored reports whether writing p at its current version would change nothing. It compares the bodies first, which
// is cheaper and usually decisive.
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

// body returns the Patient's JSON with the given meta.versionId.
func (s Seed) body(version uint64) []byte {
	return slices.Concat(s.before, strconv.AppendUint(nil, version, 10), s.after)
}

// LoadRelatedPersons replaces all RelatedPerson resources of the transaction's subject. Each needs a unique ID.
// Narratives with active content are dropped.
//
// Harmless: only a seed writes related persons, and its scan can miss only those of another seed.
func LoadRelatedPersons(tx *txn.Tx, resources []json.RawMessage) error {
	subject := tx.Subject()
	keep := map[string]bool{}
	for i, body := range resources {
		v, err := fhir.ParseJSON(body)
		path := strconv.Itoa(i)
		if err != nil {
			return issues.NewIssue(issues.CodeInvalidValue, "Invalid value - "+err.Error()+" in field '"+path+"'")
		}
		id := v.Get("id").Str()
		if id == "" || len(id) > maxListItems*4 || keep[id] {
			return seedError(v.Get("id"), path+"/id")
		}
		keep[id] = true
		validate.DropActiveNarratives(v)
		key := record.Key{Subject: subject, Table: record.RelatedPersons, Rest: id}
		tx.Put(record.Write{Key: key, KeepHistory: true, Body: v.JSON()})
	}
	for rec, err := range tx.Scan(subject, record.RelatedPersons) {
		if err != nil {
			return err
		}
		if !keep[rec.Key.Rest] {
			tx.Delete(rec.Key)
		}
	}
	return nil
}
