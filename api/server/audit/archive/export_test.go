package archive

import "vertebra/api/server/audit"

// Each runs the query of an export.
var Each = (*Archive).each

// Missing returns the entries that recovery makes from receipts, given the entries that the shards have.
func Missing(logged, receipts []audit.Entry) []audit.Entry {
	l := loggedChanges{}
	for i := range logged {
		l.add(&logged[i])
	}
	return l.missing(receipts)
}
