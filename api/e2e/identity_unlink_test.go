package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

// relate stores a related person with some fields under an NHS number.
func (s *spine) relate(number, id, fields string) {
	key := record.Key{Subject: record.Subject(number), Table: record.RelatedPersons, Rest: id}
	s.change(number, txn.Rule(key.Subject, func(tx *txn.Tx) error {
		tx.Put(record.Write{Key: key, Body: fmt.Appendf(nil, `{"resourceType":"RelatedPerson","id":%q,%s}`, id, fields)})
		return nil
	}))
}

// namingPatient returns the field by which a birth notification names the mother.
func namingPatient(number string) string {
	return fmt.Sprintf(`"patient":{"identifier":{"system":%q,"value":%q}}`, people.NumberSystem, number)
}

// expectRelated checks the IDs of a patient's related persons, which want has in order, separated by spaces.
func (s *spine) expectRelated(number, want string) {
	s.t.Helper()
	var ids []string
	related := s.expect(s.ask("user:clinician", "GET", pds+"/Patient/"+number+"/RelatedPerson", ""), 200)
	for _, id := range related.Get("entry.#.resource.id").Array() {
		ids = append(ids, id.Str)
	}
	slices.Sort(ids)
	if strings.Join(ids, " ") != want {
		s.t.Errorf("the related persons are %q, want %q", ids, want)
	}
}

// A baby was notified twice, and both she and the wrong mother have two NHS numbers.
func TestUnlinkCoversAllNumbersOfBothPatients(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newIdentitySpine(t)
		baby, babyBefore, wrong, wrongBefore, mother, unknown := nth(101), nth(102), nth(103), nth(104), nth(105), nth(199)
		for i := 101; i <= 105; i++ {
			s.load(someoneAt(i).plain())
		}
		s.relate(baby, "mother", namingPatient(mother))
		s.relate(baby, "unknown", namingPatient(unknown))
		s.relate(baby, "by-reference", `"patient":{"reference":"https://pds.example/Patient/`+wrong+`"}`)
		s.relate(babyBefore, "by-old-number", namingPatient(wrongBefore))
		s.relate(babyBefore, "by-identifier", `"identifier":[{"value":"`+wrong+`"}]`)
		s.relate(wrong, "child", namingPatient(baby))
		s.expect(s.office("merge", mergeArgs(babyBefore, baby)), 200)
		s.expect(s.office("merge", mergeArgs(wrongBefore, wrong)), 200)
		pair := func(patient, other string) string {
			return numberArg("patient", patient) + "," + numberArg("other-patient", other)
		}
		signals := s.countEvents(fact.RecordChange, baby)

		s.expect(s.office("unlink", pair(baby, wrong), previewArg), 200, statusAt, "preview")
		s.expectRelated(baby, "by-identifier by-old-number by-reference mother unknown")
		s.expect(s.office("unlink", pair(babyBefore, wrong)), 200, statusAt, "completed")
		s.expectRelated(baby, "mother unknown")
		s.expectRelated(wrong, "child")
		if got := s.countEvents(fact.RecordChange, baby) - signals; got != 1 {
			t.Errorf("the unlink sent %d signals, want 1", got)
		}
		s.expect(s.office("unlink", pair(baby, wrong)), 422)
		s.expect(s.office("unlink", pair(baby, babyBefore)), 422)

		s.expect(s.office("restrict", numberArg("patient", baby), codeArg("confidentiality", "R")), 200)
		s.expect(s.office("unlink", pair(baby, unknown)), 200)
		s.expect(s.readPatient(baby), 200, "meta.security.0.code", "R")
		s.expect(s.office("restrict", numberArg("patient", baby), codeArg("confidentiality", "U")), 200)
		s.expectRelated(baby, "mother")
	})
}

// Two people stay two people, whichever numbers they are merged into later.
func TestAPreviewWarnsOfTwoPeopleUnderAnyNumbers(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newIdentitySpine(t)
		x, y, z, w, stranger := nth(101), nth(102), nth(103), nth(104), nth(105)
		for i := 101; i <= 105; i++ {
			s.load(someoneAt(i).plain())
		}
		expectWarning := func(a, b string, want bool) {
			t.Helper()
			for _, pair := range [][2]string{{a, b}, {b, a}} {
				merge := s.office("merge", mergeArgs(pair[0], pair[1]), previewArg)
				again := s.office("not-duplicate", numberArg("patient", pair[0]), numberArg("other-patient", pair[1]), previewArg)
				for _, preview := range []string{s.expect(merge, 200).Raw, s.expect(again, 200).Raw} {
					if strings.Contains(preview, "these are two people") != want {
						t.Errorf("%v: want a warning: %t, got %s", pair, want, preview)
					}
				}
			}
		}
		s.expect(s.office("not-duplicate", numberArg("patient", x), numberArg("other-patient", y)), 200)
		s.expect(s.office("merge", mergeArgs(y, z)), 200)
		expectWarning(x, z, true)
		s.expect(s.office("merge", mergeArgs(x, w)), 200)
		expectWarning(w, z, true)
		expectWarning(w, stranger, false)
	})
}

// notFinalised is a cluster whose upgrade from 0.10 has not been finalised.
type notFinalised struct{ backend.Cluster }

func (notFinalised) Supports(version int) bool { return version <= versions.Release10 }

func TestUnlinkWaitsForTheUpgrade(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newIdentitySpine(t)
		s.load(someoneAt(101).plain())
		s.relate(nth(101), "mother", namingPatient(nth(102)))
		s.serve(notFinalised{s})
		s.expect(s.office("unlink", numberArg("patient", nth(101)), numberArg("other-patient", nth(102))), 503)
		s.expectRelated(nth(101), "mother")
	})
}
