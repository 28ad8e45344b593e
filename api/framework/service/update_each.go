package service

import (
	"context"
	"strings"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// updatePage is the number of records that UpdateEach prepares in one view.
const updatePage = 32

// UpdateEach runs a transaction on the subject to for each record of the subject from in a table, in key order. prepare
// returns that transaction, or nil to skip the record. The view is closed before the transaction runs, so prepare must
// copy the bytes that it keeps.
func UpdateEach(ctx context.Context, store Store, from record.Subject, table record.Table, to record.Subject,
	prepare func(record.Reader, record.Record) (txn.Func, error)) error {
	for next, more := "", true; more; {
		var page []txn.Func
		err := store.View(ctx, from, func(r record.Reader) error {
			seen := 0
			for rec, err := range r.ScanFrom(from, table, next) {
				if err != nil {
					return err
				}
				if seen++; seen > updatePage {
					next = strings.Clone(rec.Key.Rest)
					return nil
				}
				fn, err := prepare(r, rec)
				if err != nil {
					return err
				}
				if fn != nil {
					page = append(page, fn)
				}
			}
			more = false
			return nil
		})
		for i := 0; i < len(page) && err == nil; i++ {
			err = store.Update(ctx, to, page[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}
