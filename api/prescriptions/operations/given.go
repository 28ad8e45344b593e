package operations

import (
	"time"

	"vertebra/api/fhir"
	"vertebra/api/prescriptions"
	"vertebra/api/prescriptions/message"
	"vertebra/api/service"
	"vertebra/storage/record"
)

// Given is the service.Giving of prescriptions: an item is found by the product that was handed over and by the one ordered.
func Given(rec record.Record) (all []service.Given) {
	for _, s := range prescriptions.Supplies(rec) {
		all = append(all, service.Given{
			Codes: []string{s.Code, s.Ordered}, Lot: s.Lot, When: fhir.BritishTime(s.At).Format(time.RFC3339), Organisation: s.Pharmacy,
		})
	}
	return all
}

// PacksBackfill notes the products and lots of what was dispensed before the cluster version since.
func PacksBackfill(since int) service.Backfill {
	read := func(body []byte) []prescriptions.NotifiedItem {
		b, err := message.ReadBundle(body)
		if err != nil {
			return nil
		}
		return message.DispensedItems(b)
	}
	return service.Backfill{Name: "packs", Since: since, Table: record.Prescriptions,
		Owed: func(rec record.Record) (record.Subject, func(record.Reader) (record.Mutation, error)) {
			return rec.Key.Subject, prescriptions.OwedPacks(rec, read)
		}}
}
