package quality

import (
	"bytes"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// backfillPlaceholders adds the issues for placeholders that an earlier release did not recognise. It also queues a
// duplicate check, since that release compared placeholders like any other value.
func backfillPlaceholders(of record.Record) (record.Subject, txn.Func) {
	if !detailsOf(of.Body).HasPlaceholder() {
		return "", nil
	}
	return of.Key.Subject, func(tx *txn.Tx) error {
		s, patient, err := currentState(tx, fhir.Number(tx.Subject()))
		if err != nil || s.stored.Version == 0 || s.Gone {
			return err
		}
		found, _ := assess(people.DemographicsOf(patient.Body), s.Practice)
		for _, i := range [...]issue{placeholderName, pseudoPostcode} {
			if found.has(i) && s.Since[i] == 0 {
				s.Since[i] = s.Changed
			}
		}
		then := time.UnixMicro(patient.Time)
		if err := enqueue(tx, tx.Subject(), then); err != nil {
			return err
		}
		return s.write(tx, then, false, patient.Version)
	}
}

// backfillPhoneticNames is backfillPlaceholders for the names of the phonetic alphabet.
func backfillPhoneticNames(of record.Record) (record.Subject, txn.Func) {
	if !bytes.Contains(of.Body, []byte(`-01-01"`)) || !detailsOf(of.Body).HasPhoneticName() {
		return "", nil
	}
	return backfillPlaceholders(of)
}

// backfillDuplicates queues a check of each state in which an earlier release listed possible duplicates.
func backfillDuplicates(of record.Record) (record.Subject, txn.Func) {
	if !bytes.Contains(of.Body, []byte(`"d":[`)) {
		return "", nil
	}
	return of.Key.Subject, func(tx *txn.Tx) error { return enqueue(tx, tx.Subject(), time.UnixMicro(of.Time)) }
}
