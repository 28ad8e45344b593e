package ods

import (
	"fmt"
	"maps"
	"slices"

	"vertebra/api/framework/directory"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

var positions = txn.Table[directory.Position]{ID: record.DirectoryPostcodes}

func tooManyAreas() string {
	return fmt.Sprintf("the directory is limited to %d postcode districts and sectors", directory.MaxAreas)
}

// applyAreas writes the areas among the rows, and returns the number that changed. The last row of an area wins.
func applyAreas(tx *txn.Tx, rows []directory.Row) (changed int, _ error) {
	areas, added := areasOf(rows), 0
	for _, code := range slices.Sorted(maps.Keys(areas)) {
		old, version, err := positions.Get(tx, directory.AreaKey(code))
		if err != nil {
			return 0, err
		}
		if version == 0 {
			added++
		}
		if version == 0 || old != areas[code] {
			positions.Put(tx, directory.AreaKey(code), areas[code])
			changed++
		}
	}
	if added == 0 {
		return changed, nil
	}
	key := directory.IndexKey("postcodes")
	total, _, err := counts.Get(tx, key)
	if total+added > directory.MaxAreas {
		return 0, &service.BadOperationError{Reason: tooManyAreas()}
	}
	counts.Put(tx, key, total+added)
	return changed, err
}

func areasOf(rows []directory.Row) map[string]directory.Position {
	areas := map[string]directory.Position{}
	for _, row := range rows {
		if row.IsArea() {
			areas[row.Area.Code] = row.Area.Position
		}
	}
	return areas
}
