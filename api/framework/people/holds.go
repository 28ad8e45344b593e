package people

import (
	"context"
	"errors"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Hold is a legal hold. While a patient has one under any NHS number, their records neither expire nor can be erased.
type Hold struct {
	// Reference names the case. It is unique among the patient's holds.
	Reference string    `json:"reference"`
	Reason    string    `json:"reason"`
	Placed    time.Time `json:"placed"`
}

var holds = txn.Table[[]Hold]{ID: record.LegalHolds}

// HoldsKey returns the key of the holds under n. The record exists only while there is one.
func HoldsKey(n fhir.Number) record.Key { return holds.Key(record.Subject(n), "") }

// HoldsOf returns the holds under one NHS number.
func HoldsOf(r record.Reader, n fhir.Number) ([]Hold, error) {
	all, _, err := holds.Get(r, HoldsKey(n))
	return all, err
}

// PutHolds replaces the holds under the transaction's subject.
func PutHolds(tx *txn.Tx, all []Hold) {
	key := HoldsKey(fhir.Number(tx.Subject()))
	if len(all) == 0 {
		tx.Delete(key)
		return
	}
	holds.Put(tx, key, all)
}

// JoinHolds returns the holds in a, followed by those in b that have other references.
func JoinHolds(a, b []Hold) []Hold {
	known := map[string]bool{}
	for _, h := range a {
		known[h.Reference] = true
	}
	joined := a[:len(a):len(a)]
	for _, h := range b {
		if !known[h.Reference] {
			joined = append(joined, h)
		}
	}
	return joined
}

// Holds returns all numbers of n's patient, and the holds under any of them. If the merges form a cycle, it covers the
// numbers that it has reached.
func (s ViewFunc) Holds(ctx context.Context, n fhir.Number) (numbers []fhir.Number, all []Hold, err error) {
	err = s.Each(ctx, n, func(r record.Reader, h Holder) error {
		own, err := HoldsOf(r, h.Number)
		numbers, all = append(numbers, h.Number), JoinHolds(all, own)
		return err
	})
	if errors.Is(err, ErrCircle) {
		err = nil
	}
	return numbers, all, err
}
