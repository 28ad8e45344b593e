package immunisations

import (
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// placeholderTrace removes what a vaccination left under its placeholder when it received an erased person's number.
func placeholderTrace() service.Trace {
	erase := func(tx *txn.Tx, rec record.Record, erased func(string) bool, _ time.Time) error {
		left, err := vaccinations.Value(rec)
		if err == nil && erased(string(left.owner)) {
			tx.Delete(rec.Key)
		}
		return err
	}
	return service.Trace{Table: record.Immunisations, Erase: erase}
}
