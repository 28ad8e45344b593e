package service

import (
	"strings"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// deleteBatch limits the records that one transaction deletes. It is small, because hooks add a write for each resource
// in a deleted record.
const deleteBatch = 16

// DeleteRecords deletes the first few records of the transaction's subject in the tables, and returns their number. If
// keep is not nil, it selects records to leave. A record's parts must be in a later table than the record.
//
// Later pass: the caller repeats it until a transaction has deleted nothing. A timer cannot then add a record, because it
// needs its own.
func DeleteRecords(tx *txn.Tx, tables []record.Table, keep func(record.Key) bool) (deleted int, _ error) {
	for _, table := range tables {
		for rec, err := range tx.Untracked().Scan(tx.Subject(), table) {
			if err != nil || deleted == deleteBatch {
				return deleted, err
			}
			key := record.Key{Subject: tx.Subject(), Table: table, Rest: strings.Clone(rec.Key.Rest)}
			if keep == nil || !keep(key) {
				tx.Require(key, rec.Version)
				tx.BlindDelete(key)
				deleted++
			}
		}
	}
	return deleted, nil
}
