package demographics

import (
	"errors"

	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// LoadMerged has a seed loaded, and if it merges numbers, that noted before with all of those on its way:
// load decides Merge of the seed, and decide whatever it is given. Where a restriction may
// end, the numbers that were merged into the person's are asked before. Where others merge
// the same numbers meanwhile, it begins again. Merges that would make a circle may hold each other up in
// step, so those into a lower number, of which each circle has one, give up before the others.
func (s *Seed) LoadMerged(load func() error, update func(record.Subject, txn.Func) error) error {
	tries := people.MaxHops
	if into, _ := s.Merges(); into < s.Subject() {
		tries /= 2
	}
	for range tries {
		err := load()
		var unasked *UnaskedError
		if errors.As(err, &unasked) {
			// The numbers that were merged into the seed's are asked how restricted they are.
			var strictest people.Security
			for _, number := range unasked.Numbers {
				var security people.Security
				err := update(record.Subject(number), func(tx *txn.Tx) (err error) {
					security, err = s.AskMerged(tx, number)
					return err
				})
				if err != nil {
					return err
				}
				strictest = strictest.Stricter(security)
			}
			*s = s.Asked(unasked, strictest)
			continue
		}
		var unnoted *UnnotedError
		if !errors.As(err, &unnoted) {
			return err
		}
		*s = s.Noted(unnoted)
		at, _ := s.Merges()
		for hops := 1; at != ""; hops++ {
			if hops == people.MaxHops {
				return people.ErrCircle
			}
			var next record.Subject
			err := update(at, func(tx *txn.Tx) (err error) {
				next, err = s.NoteMerge(tx, at)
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
