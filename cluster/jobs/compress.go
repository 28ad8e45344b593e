package jobs

import (
	"vertebra/cluster/base"
	"vertebra/storage"
	"vertebra/storage/record"
)

// CompressionBackfill returns the backfill that compresses the patients that earlier releases wrote. It leaves their
// past versions alone, which few requests read.
func CompressionBackfill() Backfill {
	return Backfill{
		Name:  "compression",
		Table: record.Demographics,
		TxnFor: func(patient record.Record) (base.BatchTxn, bool) {
			return base.BatchTxn{Subject: patient.Key.Subject, Rule: compressRecords(patient.Key.Subject)}, true
		},
	}
}

// compressRecords returns the transaction that rewrites a subject's records in compressed form. Their versions, times
// and search documents stay the same.
func compressRecords(subject record.Subject) base.TxnFunc {
	return func(v record.Reader) (m record.Mutation, _ error) {
		state, local := stateOf(v)
		if !local {
			return m, errLeaderChanged
		}
		for _, table := range storage.CompressedTables() {
			key := record.Key{Subject: subject, Table: table}
			rec, found, err := state.GetUncompressed(key)
			if err != nil {
				return record.Mutation{}, err
			}
			w := record.Write{
				Key:          key,
				Version:      rec.Version,
				Reindexes:    rec.Index,
				SameDocument: rec.Index,
				Attributes:   rec.Attributes,
				Body:         rec.Body,
			}
			if found && storage.Compress(&w) {
				m.Reads = append(m.Reads, record.Read{Key: key, Version: rec.Version})
				m.Writes = append(m.Writes, w)
			}
		}
		return m, nil
	}
}
