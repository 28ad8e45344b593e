package summaries

import (
	"encoding/json"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// holdsRefusal reports whether a stored state withholds permission.
func holdsRefusal(rec record.Record) (bool, error) {
	s, err := states.Value(rec)
	return s.refused(), err
}

// refuseAgain is the service.Protection that keeps a refusal which is newer than a restored backup.
func refuseAgain(tx *txn.Tx, later record.Record) error {
	refused, err := holdsRefusal(later)
	if err != nil {
		return err
	}
	if !refused {
		return nil
	}
	s, _, err := states.Get(tx, later.Key)
	if err != nil {
		return err
	}
	if !s.refused() {
		s.Permission, s.SetFor, s.Own = No, "", ""
		states.Put(tx, later.Key, s)
	}
	return nil
}

// onlyPermission reduces a stored state to what refuseAgain reads.
func onlyPermission(rec record.Record) (record.Record, error) {
	s, err := states.Value(rec)
	if err != nil {
		return record.Record{}, err
	}
	rec.Body, err = json.Marshal(state{Permission: s.Permission})
	return rec, err
}
