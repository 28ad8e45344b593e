package e2e

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/carry"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// carriedKind runs the functions of one kind of record for a new identity, as the identity service does.
type carriedKind struct {
	t testing.TB
	service.RecordType
	store    service.Store
	from, to string
	now      time.Time
}

func (k carriedKind) check(err error) {
	k.t.Helper()
	if err != nil {
		k.t.Fatal(err)
	}
}

// stored returns all that the kind's tables have under the new number.
func (k carriedKind) stored() (all []byte) {
	k.check(k.store.View(k.t.Context(), record.Subject(k.to), func(r record.Reader) error {
		for _, table := range append([]record.Table{k.Table}, k.Auxiliary...) {
			for rec, err := range r.Scan(record.Subject(k.to), table) {
				k.check(err)
				all = slices.Concat(all, []byte(rec.Key.Rest), strconv.AppendUint(nil, rec.Version, 10), rec.Attributes, rec.Body)
			}
		}
		return nil
	}))
	return all
}

// carry carries the records twice and retires the originals. The copies must not have the former number or a secret.
// It returns the approval of all that was withheld.
func (k carriedKind) carry(secrets ...string) carry.Release {
	k.t.Helper()
	approved, first := carry.Release{}, []byte(nil)
	for attempt := range 2 {
		c := carry.New([]byte("secret"), carry.Identities{FormerNumbers: []fhir.Number{fhir.Number(k.from)},
			Number: fhir.Number(k.to), Patient: fhir.Object("resourceType", "Patient")}, k.now)
		k.check(k.Life.Carry(k.t.Context(), k.store, c, fhir.Number(k.from)))
		clear(approved)
		for _, w := range c.TakeWithheld() {
			value, err := fhir.ParseJSON(w.Value)
			k.check(err)
			approved[w.Reference] = value
		}
		if attempt == 0 {
			first = k.stored()
		} else if !bytes.Equal(first, k.stored()) {
			k.t.Errorf("%s: a second attempt changed the copies", k.Description)
		}
	}
	for _, secret := range append(secrets, k.from) {
		if bytes.Contains(first, []byte(secret)) {
			k.t.Errorf("%s: the copies have %q: %s", k.Description, secret, first)
		}
	}
	for more := k.Life.Retire != nil; more; {
		k.check(k.store.Update(k.t.Context(), record.Subject(k.from), func(tx *txn.Tx) (err error) {
			more, err = k.Life.Retire(tx, k.now)
			return err
		}))
	}
	return approved
}

func (k carriedKind) release(approved carry.Release) {
	k.t.Helper()
	for range 2 {
		k.check(k.Life.Release(k.t.Context(), k.store, fhir.Number(k.to), approved))
	}
}

func (s registryRig) unmerge() {
	s.openSubmissions()
	s.load(george.plain(), harold.plain())
	s.load(george.line("U", "", `"supersededBy":"`+harold.number+`"`))
	for _, n := range []string{george.number, harold.number} {
		s.expect(s.ask("app:implants", "POST", implantPath, hipImplant(n, "S"+n)), 201, "subject.identifier.value", harold.number)
		s.expect(s.ask("app:lab", "POST", labPath, labDocument(n, n, labReportAt+"conclusion", strconv.Quote(n))), 200)
		s.receive("A83008A", labReportAt+"conclusion", n)
	}
	s.submit("CLINIC", "1", encounter("g", george.number, "finished")+encounter("h", harold.number, "finished")+
		tracedEncounter("traced-g", george)+tracedEncounter("traced-h", harold))
	if report := s.submissionReport("1"); !strings.HasPrefix(report, "[4,4,") {
		s.t.Fatal(report)
	}
	s.get(oldGP, implantPath+ofPatient+george.number, "total", "2")
	s.get(oldGP, reportsPath+ofPatient+harold.number, "total", "2")

	s.load(george.plain())
	for n, id := range map[string]string{george.number: "g", harold.number: "h"} {
		s.get(oldGP, implantPath+ofPatient+n, "total", "1", "entry.0.resource.contained.0.serialNumber", "S"+n)
		s.get(oldGP, reportsPath+ofPatient+n, "total", "1", "entry.0.resource.conclusion", n)
		if got := s.activities(n); !slices.Equal(got, []string{id, "traced-" + id}) {
			s.t.Errorf("patient %s has the activities %v", id, got)
		}
	}
}

func (s registryRig) newIdentity() {
	const text, note = "Lives with her aunt", `[{"text":"Lives with her aunt"}]`
	from, to := citizenNumber(1), citizenNumber(2)
	kind := func(table record.Table) carriedKind {
		all := catalogue()
		i := slices.IndexFunc(all, func(t service.DeclaredType) bool { return t.Table == table })
		return carriedKind{s.t, all[i].RecordType, s.env().Store, from, to, s.Now()}
	}

	body := labDocument(from, "lab-77", labReportAt+"conclusion", strconv.Quote(text))
	id := s.expect(s.ask("app:lab", "POST", labPath, body), 200).Get("id").Str
	results := kind(record.ResultDocuments)
	results.release(results.carry(id, "lab-77", text))
	id = s.get(oldGP, reportsPath+ofPatient+to+"&code=26604007", "entry.0.resource.conclusion", text).Get("entry.0.resource.id").Str
	identifier := s.get(oldGP, resultPath+id, "meta.versionId", "2").Get("identifier.value").Str
	s.expect(s.ask("app:lab", "POST", labPath, labDocument(to, identifier)), 200, "id", id, "meta.versionId", "3")

	id = s.expect(s.ask("app:implants", "POST", implantPath, hipImplant(from, "S1", "note", note)), 201).Get("id").Str
	implants := kind(record.Implants)
	implants.release(implants.carry(id, text))
	s.get("app:recall", recallPath+"?device=05012345678900&serial=S1", "people.#.nhsNumber", `["`+to+`"]`)
	id = s.get(oldGP, implantPath+ofPatient+to, "entry.0.resource.note.0.text", text).Get("entry.0.resource.id").Str
	s.expect(s.put("app:implants", implantPath+"/"+id, hipImplant(to, "S1"), 2), 200)

	s.openSubmissions()
	s.submit("CLINIC", "1", `{"resourceType":"Condition","identifier":[{"value":"local-7"}],"note":`+note+
		`,"encounter":{"reference":"Encounter/visit-9"},"subject":`+numberReference(from)+`}`)
	s.submissionReport("1")
	activities := kind(record.Activities)
	activities.release(activities.carry("local-7", "visit-9", text))
	copies := s.activities(to)
	if len(copies) != 1 || s.activities(from) != nil || !bytes.Contains(activities.stored(), []byte(text)) {
		s.t.Fatalf("the originals are %v, and the copies %s", s.activities(from), activities.stored())
	}
	s.submit("CLINIC", "2", encounter(copies[0], to, "entered-in-error"))
	if report := s.submissionReport("2"); !strings.HasPrefix(report, "[1,0,0,0,1,") || s.activities(to) != nil {
		s.t.Errorf("the provider cannot delete the copy: %s", report)
	}

	newborn := kind(record.NewbornResults)
	result := `{"resourceType":"Observation","id":"first-result","valueString":"` + text + `","subject":` + numberReference(from) + `}`
	screening, _ := json.Marshal(map[string]any{"identity": "visit-hash", "results": []json.RawMessage{[]byte(result)}})
	newborn.check(newborn.store.Update(s.t.Context(), record.Subject(from), func(tx *txn.Tx) error {
		tx.Put(record.Write{Key: record.Key{Subject: tx.Subject(), Table: newborn.Table, Rest: "visit-hash"}, Body: screening})
		return nil
	}))
	newborn.release(newborn.carry("visit-hash", "first-result", text))
	_, copied, _ := bytes.Cut(newborn.stored(), []byte(`"results":`))
	if got := gjson.GetBytes(copied, "0.[valueString,subject.identifier.value]").Raw; got != `["`+text+`","`+to+`"]` {
		s.t.Errorf("the copy of the screening has %s", got)
	}
}
