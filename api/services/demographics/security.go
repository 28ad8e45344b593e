package demographics

import (
	"fmt"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// The stored Patient's meta.security says how restricted a person is. A restriction ends only because a client ends it, so
// whatever replaces the Patient passes one of these:
//
//   - A load that names no confidentiality keeps the stored one (Seed.secure).
//   - The record that stays of a merged person is at least as strict as those of the other numbers. NoteMerge raises it
//     before the merge; a load that would lower it asks the others first (UnaskedError).
//   - A newborn begins as the mother is (Newcomer.As).
//
// Raising the stored record keeps reads at one lookup. A confidentiality that were put together when it is asked for
// would cost each read a look for other numbers, which may be in other shards.

// relabelled changes the confidentiality of a stored Patient, for rewrite.
func relabelled(from, to people.Security) func(*fhir.Value, *Register) {
	return func(patient *fhir.Value, _ *Register) {
		if to != from {
			patient.Get("meta").Set("security", securityLabel(to))
		}
	}
}

// securityLabel is meta.security of a Patient of that confidentiality.
func securityLabel(s people.Security) *fhir.Value {
	display := "very restricted"
	switch s {
	case people.Unrestricted:
		display = "unrestricted"
	case people.Restricted:
		display = "restricted"
	}
	return fhir.Array(fhir.Object("system", "http://terminology.hl7.org/CodeSystem/v3-Confidentiality",
		"code", string(rune(s)), "display", display))
}

// secure returns the seed with the confidentiality that the person is to have, old being the stored record: what the
// seed says, else what is stored, and no less than that of the numbers that were merged into the person's. Those count
// in the stored record already, so they are asked only where that is to be lowered or does not exist. The reads are
// conditions of the load.
func (s Seed) secure(tx *txn.Tx, old record.Record) (_ Seed, err error) {
	var stored people.Security
	if old.Version != 0 {
		standing, err := people.StandingOf(old)
		if err != nil {
			return s, err
		}
		stored = standing.Security
	}
	wanted := s.security
	if wanted == 0 {
		wanted = stored
	}
	if stored == 0 || stored.Stricter(wanted) != wanted {
		note, err := people.NoteOf(tx, s.number)
		if err != nil {
			return s, err
		}
		if len(note.Numbers) > 0 {
			if s.asked == nil || s.asked.since != note.Version {
				return s, &UnaskedError{Numbers: note.Numbers, since: note.Version}
			}
			wanted = wanted.Stricter(s.asked.security)
		}
	}
	if s.security.Stricter(people.Unrestricted) != wanted.Stricter(people.Unrestricted) {
		err = s.restrict(wanted)
	}
	return s, err
}

// restrict gives the seed's Patient another confidentiality.
func (s *Seed) restrict(as people.Security) error {
	patient, err := fhir.ParseJSON(s.body(1))
	if err != nil {
		return fmt.Errorf("demographics: seed: %w", err)
	}
	patient.Get("meta").Set("security", securityLabel(as))
	s.security = as
	s.write(patient)
	return nil
}

// UnaskedError is returned by Load for a person into whose number others were merged, and whose restriction would
// end: the caller has AskMerged decided for each of the Numbers, and loads the seed that Asked returns.
type UnaskedError struct {
	Numbers  []fhir.Number
	since    uint64 // the version of the person's note of merged numbers
	security people.Security
}

// Error implements error.
func (*UnaskedError) Error() string {
	return "demographics: the restrictions of merged numbers are not asked for"
}

// Is reports whether target is service.ErrAlone.
func (*UnaskedError) Is(target error) bool { return target == service.ErrAlone }

// Asked is the seed once the numbers that e names were asked; security is the strictest of their answers.
func (s Seed) Asked(e *UnaskedError, security people.Security) Seed {
	s.asked = &UnaskedError{since: e.since, security: security}
	return s
}

// AskMerged returns the confidentiality that n adds to that of the seed's person: none where n is not merged into it.
// It gives n's own note a new version, so that a merge of n that began before begins again. Otherwise that merge could
// have raised the person's record before the load, and be made behind it.
func (s Seed) AskMerged(tx *txn.Tx, n fhir.Number) (people.Security, error) {
	rec, _, err := tx.Get(people.Key(n))
	if err != nil {
		return 0, err
	}
	note, err := people.NoteOf(tx, n)
	if err != nil {
		return 0, err
	}
	note.Put(tx)
	if into, is := people.SupersededBy(rec); !is || into != s.number {
		return 0, nil
	}
	standing, err := people.StandingOf(rec)
	return standing.Security, err
}

// restrictAgain is the service.Protection of a Patient.
func restrictAgain(tx *txn.Tx, later record.Record) error {
	standing, err := people.StandingOf(later)
	if err != nil {
		return err
	}
	return Restrict(tx, fhir.Number(later.Key.Subject), standing.Security)
}

// Restrict makes the record of n at least as strict as that. It changes nothing where it is, or where n is nobody's.
func Restrict(tx *txn.Tx, n fhir.Number, as people.Security) error {
	rec, found, err := tx.Get(people.Key(n))
	if err != nil || !found {
		return err
	}
	standing, err := people.StandingOf(rec)
	if err != nil || standing.Security.Stricter(as) == standing.Security {
		return err
	}
	_, err = rewrite(tx, rec, rec.Version+1, relabelled(standing.Security, as))
	return err
}
