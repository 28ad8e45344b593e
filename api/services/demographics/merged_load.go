package demographics

import (
	"errors"

	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// LoadMerged loads a seed, together with the steps that it needs in other shards: recording a merge along its chain,
// and reading the confidentiality of merged numbers before lowering a restriction. load must run Merge on *s, and
// update runs the other transactions.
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
		var unasked *MergedSecurityError
		if errors.As(err, &unasked) {
			// Find the strictest confidentiality of the numbers merged into this one.
			var strictest people.Security
			for _, number := range unasked.Numbers {
				var security people.Security
				err := update(record.Subject(number), func(tx *txn.Tx) (err error) {
					security, err = s.ReadMergedSecurity(tx, number)
					return err
				})
				if err != nil {
					return err
				}
				strictest = strictest.Stricter(security)
			}
			*s = s.WithMergedSecurity(unasked, strictest)
			continue
		}
		var unnoted *UnrecordedMergeError
		if !errors.As(err, &unnoted) {
			return err
		}
		*s = s.WithRecordedMerge(unnoted)
		at, _ := s.Merges()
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
