package operations

import (
	"slices"
	"time"

	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/prescriptions"
	"vertebra/api/services/prescriptions/message"
	"vertebra/storage/record"
)

// Administrations returns the dispensed items of a prescription, each with the dispensed and the ordered product.
func Administrations(rec record.Record) (all []service.Administration) {
	supplies := prescriptions.Supplies(rec)
	all = slices.Grow(all, len(supplies))
	for _, s := range supplies {
		all = append(all, service.Administration{
			Codes: []string{s.Code, s.Ordered}, Lot: s.Lot, When: britishDateTime(s.At), Organisation: s.Pharmacy,
			Unconfirmed: s.Withheld,
		})
	}
	return all
}

// britishDateTime formats t with the offset that Britain had at that time. It returns "" for the zero time.
func britishDateTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return calendar.Local(t).Format(time.RFC3339)
}

// ProductLotBackfill returns a backfill that stores the products and lots that releases before the cluster version since
// omitted from dispensed prescriptions. The name is stored on disk, and a backfill of one name runs only once.
func ProductLotBackfill(name string) service.Backfill {
	return service.Backfill{Name: name, Table: record.Prescriptions,
		Update: func(rec record.Record) (record.Subject, txn.Func) {
			return rec.Key.Subject, prescriptions.BackfillPacks(rec, dispensedItems)
		}}
}

// dispensedItems returns the items of a stored notification, or nil if it is unreadable.
func dispensedItems(body []byte) []prescriptions.NotifiedItem {
	b, err := message.ReadBundle(body)
	if err != nil {
		return nil
	}
	return message.DispensedItems(b)
}
