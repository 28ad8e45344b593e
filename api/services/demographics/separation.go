package demographics

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// The versions that are read under one NHS number only rise. A read under a merged number has the survivor's version, so
// a number that leaves its survivor continues above that. Otherwise an update that was made for the survivor could pass
// the If-Match check, and change the wrong patient.

// separationMargin is the number of versions that a separated number skips. The survivor is in another shard, and may be
// updated between the read of its version and the commit. If it outruns the margin, the identity service raises the
// separated number again afterwards.
const separationMargin = 100

// separationError means that a load moves a number away from its survivor, whose version must be read first.
type separationError struct {
	// from is the number that the seed's is merged into, and version that of the merged Patient.
	from    fhir.Number
	version uint64
	// read is the survivor's version, once it is known.
	read uint64
}

// Error implements error.
func (*separationError) Error() string {
	return "demographics: the survivor's version must be read first"
}

// Is reports whether target is service.ErrNotBatchable.
func (*separationError) Is(target error) bool { return target == service.ErrNotBatchable }

// readSurvivor sets e.read. If the merges form a cycle, no read has returned a version.
func (e *separationError) readSurvivor(update func(record.Subject, txn.Func) error) error {
	n := e.from
	for hops := 0; n != "" && hops < people.MaxHops; hops++ {
		var next fhir.Number
		err := update(record.Subject(n), func(tx *txn.Tx) error {
			rec, _, err := tx.Get(people.Key(n))
			next, _ = people.SupersededBy(rec)
			e.read = rec.Version
			return err
		})
		if err != nil {
			return err
		}
		n = next
	}
	return nil
}

// checkSeparation returns a *separationError if the seed moves the stored Patient old away from its survivor, and has
// not read that survivor's version.
func (s Seed) checkSeparation(old record.Record) error {
	from, merged := people.SupersededBy(old)
	into, _ := s.Merges()
	if !merged || into == record.Subject(from) || s.isSeparating(old) {
		return nil
	}
	return &separationError{from: from, version: old.Version}
}

func (s Seed) isSeparating(old record.Record) bool {
	return s.separation != nil && s.separation.version == old.Version
}

// lastRead returns the highest version that clients may have read under the number of the stored Patient old, as far as
// the seed needs to know.
func (s Seed) lastRead(old record.Record) uint64 {
	if s.isSeparating(old) {
		return max(old.Version, s.separation.read+separationMargin)
	}
	return old.Version
}
