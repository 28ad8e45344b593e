package submissions

import (
	"slices"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// ownerTrace removes an erased person from the owners of the resources that were submitted about them.
func ownerTrace() service.Trace {
	erase := func(tx *txn.Tx, rec record.Record, erased func(string) bool, _ time.Time) error {
		o, err := owners.Value(rec)
		departed := func(d departure) bool { return erased(string(d.person)) }
		if err != nil || !erased(string(o.person)) && !slices.ContainsFunc(o.departures, departed) {
			return err
		}
		if erased(string(o.person)) {
			o.state, o.person, o.content = o.state+1, "", content{}
		}
		o.departures = slices.DeleteFunc(o.departures, departed)
		owners.Put(tx, rec.Key, o)
		return nil
	}
	return service.Trace{Table: record.ActivityOwners, Erase: erase}
}
