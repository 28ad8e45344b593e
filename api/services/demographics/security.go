package demographics

import (
	"fmt"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// The stored Patient's meta.security alone determines its confidentiality. These rules ensure that a restriction ends
// only when a client ends it explicitly:
//
//   - A load that specifies no confidentiality keeps the stored one (Seed.secure).
//   - A surviving record is at least as strict as the records merged into it. RecordMerge raises it before the merge, and
//     a load that would lower it reads the others first (MergedSecurityError).
//   - A newborn inherits the mother's confidentiality ([NewPatient.WithSecurity]).
//
// Raising the stored value keeps a read to one lookup. Computing it on demand would require reading the merged numbers,
// which may be in other shards.

// relabelled returns a function for rewrite that changes the confidentiality.
func relabelled(from, to people.Security) func(*fhir.Value, *Register) {
	return func(patient *fhir.Value, _ *Register) {
		if to != from {
			patient.Get("meta").Set("security", securityLabel(to))
		}
	}
}

// securityLabel returns the value of meta.security for a confidentiality.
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

// secure returns the seed with its effective confidentiality: the specified one, or else that of the stored record old,
// and at least that of the merged numbers. The stored value already reflects those, so they are read only if it is
// absent or would be lowered.
func (s Seed) secure(tx *txn.Tx, old record.Record) (_ Seed, err error) {
	var stored people.Security
	if old.Version != 0 {
		standing, err := people.AccessStatusOf(old)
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
		security, _, err := s.inheritance(tx)
		if err != nil {
			return s, err
		}
		wanted = wanted.Stricter(security)
	}
	if s.security.Stricter(people.Unrestricted) != wanted.Stricter(people.Unrestricted) {
		err = s.restrict(wanted)
	}
	return s, err
}

// inheritance returns the strictest confidentiality, and a death, of the numbers merged into the seed's. It returns a
// *MergedSecurityError if they have not been read.
func (s Seed) inheritance(tx *txn.Tx) (people.Security, recordedDeath, error) {
	note, err := people.MergeListOf(tx, s.number)
	switch {
	case err != nil || len(note.Numbers) == 0:
		return 0, recordedDeath{}, err
	case s.mergedSecurity == nil || s.mergedSecurity.since != note.Version:
		return 0, recordedDeath{}, &MergedSecurityError{Numbers: note.Numbers, since: note.Version}
	}
	return s.mergedSecurity.security, s.mergedSecurity.death, nil
}

// restrict sets the confidentiality of the seed's Patient.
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

// MergedSecurityError means that Load needs the confidentiality of the numbers merged into the patient. The caller must run
// ReadMergedSecurity for each of Numbers, and then load the result of [Seed.WithMergedSecurity].
type MergedSecurityError struct {
	Numbers  []fhir.Number
	since    uint64 // the version of the list of merged numbers
	security people.Security
	death    recordedDeath
}

// Error implements error.
func (*MergedSecurityError) Error() string {
	return "demographics: the confidentiality of merged numbers must be read first"
}

// Is reports whether target is service.ErrNotBatchable.
func (*MergedSecurityError) Is(target error) bool { return target == service.ErrNotBatchable }

// WithMergedSecurity returns the seed to load after e. security is the strictest result of ReadMergedSecurity.
func (s Seed) WithMergedSecurity(e *MergedSecurityError, security people.Security) Seed {
	s.mergedSecurity = &MergedSecurityError{since: e.since, security: security}
	return s
}

// ReadMergedSecurity returns the confidentiality of n if it is merged into the seed's patient, and otherwise 0. It also rewrites
// n's list of merged numbers, which restarts any merge of n in progress. That merge could otherwise raise the patient's
// confidentiality before the load lowers it, and commit afterwards.
func (s Seed) ReadMergedSecurity(tx *txn.Tx, n fhir.Number) (people.Security, error) {
	rec, _, err := tx.Get(people.Key(n))
	if err != nil {
		return 0, err
	}
	note, err := people.MergeListOf(tx, n)
	if err != nil {
		return 0, err
	}
	note.Put(tx)
	if into, is := people.SupersededBy(rec); !is || into != s.number {
		return 0, nil
	}
	standing, err := people.AccessStatusOf(rec)
	return standing.Security, err
}

// Restrict raises a patient's confidentiality to at least the given level. It ignores an unknown number.
func Restrict(tx *txn.Tx, n fhir.Number, as people.Security) error {
	rec, found, err := tx.Get(people.Key(n))
	if err != nil || !found {
		return err
	}
	standing, err := people.AccessStatusOf(rec)
	if err != nil || standing.Security.Stricter(as) == standing.Security {
		return err
	}
	_, err = rewrite(tx, rec, tx.NextVersion(rec.Key, rec.Version), relabelled(standing.Security, as))
	return err
}
