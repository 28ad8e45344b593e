package demographics

import (
	"cmp"
	"errors"

	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// LoadMerged loads a seed, together with the steps that it needs in other shards: recording a merge along its chain,
// reading the survivor that a number leaves, and reading the merged numbers before creating a patient, lowering a
// restriction or ending a death. load must run Merge on *s, and update runs the other transactions.
//
// It restarts after a concurrent merge of the same numbers. Merges that would form a cycle could restart each other
// indefinitely, so a merge into a lower number, which every cycle contains, gives up first.
func (s *Seed) LoadMerged(load func() error, update func(record.Subject, txn.Func) error) error {
	tries := people.MaxHops
	if into, _ := s.Merges(); into < s.Subject() {
		tries /= 2
	}
	for range tries {
		err := load()
		if separation, ok := errors.AsType[*separationError](err); ok {
			if err := separation.readSurvivor(update); err != nil {
				return err
			}
			s.separation = separation
			continue
		}
		var unasked *MergedSecurityError
		if errors.As(err, &unasked) {
			// Find the strictest confidentiality, and a death, of the numbers merged into this one.
			var strictest people.Security
			var inherited recordedDeath
			for _, number := range unasked.Numbers {
				var security people.Security
				var death recordedDeath
				err := update(record.Subject(number), func(tx *txn.Tx) (err error) {
					death = recordedDeath{}
					if security, err = s.ReadMergedSecurity(tx, number); security != 0 {
						death, err = bequeathedDeath(tx, number)
					}
					return err
				})
				if err != nil {
					return err
				}
				strictest, inherited = strictest.Stricter(security), cmp.Or(inherited, death)
			}
			*s = s.WithMergedSecurity(unasked, strictest)
			s.mergedSecurity.death = inherited
			continue
		}
		var unnoted *UnrecordedMergeError
		if !errors.As(err, &unnoted) {
			return err
		}
		*s = s.WithRecordedMerge(unnoted)
		at := record.Subject(unnoted.into)
		for hops := 1; at != ""; hops++ {
			if hops == people.MaxHops {
				return people.ErrCircle
			}
			var next record.Subject
			err := update(at, func(tx *txn.Tx) (err error) {
				next, err = s.RecordMerge(tx, at)
				return err
			})
			if err != nil {
				return err
			}
			at = next
		}
	}
	return ErrContended
}

// Store is like LoadMerged, but runs all transactions through update.
func (s Seed) Store(update func(record.Subject, txn.Func) error) error {
	return s.LoadMerged(func() error {
		return update(s.Subject(), func(tx *txn.Tx) error {
			_, err := Merge(tx, s)
			return err
		})
	}, update)
}
