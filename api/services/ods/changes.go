package ods

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"vertebra/api/framework/directory"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// keptChanges is the number of recent changes from which a catalogue can catch up without reading the whole directory.
const keptChanges = 64

// change lists the organisations that one transaction wrote.
type change struct {
	// Previous is the log index of the count record that the transaction replaced.
	Previous uint64   `json:"previous"`
	Codes    []string `json:"codes"`
}

var changes = txn.Table[change]{ID: record.DirectoryIndexes}

// changeKey returns the key of the change that wrote a version of the count record. Later changes reuse it.
func changeKey(version uint64) record.Key {
	return directory.IndexKey("organisation-changes/" + strconv.FormatUint(version%keptChanges, 10))
}

// recordChange stores the change of a transaction that replaces the count record.
func recordChange(tx *txn.Tx, codes []string) error {
	count, _, err := tx.Get(countKey())
	changes.BlindPut(tx, changeKey(count.Version+1), count.Version+1, change{count.Index, codes})
	return err
}

// changedBetween returns the sorted codes of the organisations that changed between two editions. known is false unless
// the recorded changes form a chain between them: they may be too old, and earlier releases record none.
func changedBetween(r record.Reader, from, to edition) (codes []string, known bool, err error) {
	if to.version <= from.version || to.version-from.version > keptChanges {
		return nil, false, nil
	}
	all := map[string]bool{}
	for ; to.version > from.version; to.version-- {
		rec, found, err := r.Get(changeKey(to.version))
		if err != nil || !found || rec.Version != to.version || rec.Index != to.index {
			return nil, false, err
		}
		one, err := changes.Value(rec)
		if err != nil {
			return nil, false, err
		}
		for _, code := range one.Codes {
			all[code] = true
		}
		to.index = one.Previous
	}
	return slices.Sorted(maps.Keys(all)), to == from, nil
}

// withChanges returns a copy of the listings in which the organisations with the sorted codes are as of r.
func withChanges(r record.Reader, listings []*listing, codes []string) ([]*listing, error) {
	updated := make([]*listing, 0, len(listings)+len(codes))
	for _, code := range codes {
		i, found := slices.BinarySearchFunc(listings, code, func(l *listing, code string) int {
			return strings.Compare(l.code, code)
		})
		updated, listings = append(updated, listings[:i]...), listings[i:]
		if found {
			listings = listings[1:]
		}
		o, err := directory.ReadOrganisation(r, code)
		if err != nil {
			return nil, err
		}
		if o.Listed() {
			updated = append(updated, new(listingOf(o)))
		}
	}
	return append(updated, listings...), nil
}
