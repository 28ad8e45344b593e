package service

import (
	"errors"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Retention says how long one kind of record is kept and why, and what the erasure of a person does to it. The manual's
// schedule is generated from it, and the jobs that expire and erase records are driven by it.
type Retention struct {
	// Period is the default period, and Why the reason for it. Both are phrases for the schedule.
	Period, Why string
	// If Setting is set, an operator may have a patient's records deleted some years after the death.
	Setting RetentionSetting
	// Expiring lists the tables whose timers delete a patient's records at the end of Period. A legal hold postpones them.
	Expiring []record.Table

	Erasure ErasureEffect
	// Remains says what is left of an erased person, and for how long. ErasureLeaves requires it.
	Remains string
	// Traces lists the tables whose records can belong to a patient although their subject is not an NHS number.
	Traces []Trace
}

// RetentionSetting is a period that operators may set, in years after a patient's death.
type RetentionSetting struct {
	// Name is persisted and must not change.
	Name               string
	MinYears, MaxYears int
}

// ErasureEffect says what the erasure of a person does to the records under their NHS numbers.
type ErasureEffect uint8

// The effects of an erasure.
const (
	// ErasureDeletes means that the records are deleted with all their versions, and that no more are accepted.
	ErasureDeletes ErasureEffect = iota + 1
	// ErasureLeaves means that the records stay as Retention.Remains says.
	ErasureLeaves
	// ErasureUnneeded means that the records hold nothing about patients.
	ErasureUnneeded
)

// Trace removes erased people from the records of one table. No index leads from a patient to these records, so a
// background job passes each of them to Erase.
type Trace struct {
	Table record.Table
	// Urgent marks a table whose records could still be delivered. The job visits those first.
	Urgent bool
	// Erase deletes or rewrites rec, a record of the transaction's subject, if it belongs to a person for whose NHS number
	// erased is true. It must be pure, and write nothing otherwise. The job then purges the record's history.
	Erase func(tx *txn.Tx, rec record.Record, erased func(number string) bool, now time.Time) error
}

// TraceByBody returns the trace of a table whose records have only their patient's NHS number as their body.
func TraceByBody(table record.Table) Trace {
	return Trace{Table: table, Erase: func(tx *txn.Tx, rec record.Record, erased func(string) bool, _ time.Time) error {
		if erased(string(rec.Body)) {
			tx.Delete(rec.Key)
		}
		return nil
	}}
}

// The usual bounds of a RetentionSetting. The Records Management Code of Practice keeps most adult health records for
// eight years.
const minRetentionYears, maxRetentionYears = 8, 100

// KeptAsHealthRecord returns the retention of records that are kept for ever, unless an operator sets the named period.
func KeptAsHealthRecord(setting string, traces ...Trace) Retention {
	return Retention{
		Period: "for ever", Why: "part of the lifelong health record", Erasure: ErasureDeletes, Traces: traces,
		Setting: RetentionSetting{Name: setting, MinYears: minRetentionYears, MaxYears: maxRetentionYears},
	}
}

// KeptForEver returns the retention of a patient's records that only an erasure removes.
func KeptForEver(why string, traces ...Trace) Retention {
	return Retention{Period: "for ever", Why: why, Erasure: ErasureDeletes, Traces: traces}
}

// KeptAsConfiguration returns the retention of records that describe the system and its users, and not patients.
func KeptAsConfiguration() Retention {
	return Retention{Period: "until removed", Why: "configuration or reference data", Erasure: ErasureUnneeded}
}

// Validate returns an error if the retention is not stated, or contradicts itself.
func (r Retention) Validate() error {
	switch s := r.Setting; {
	case r.Period == "" || r.Why == "" || r.Erasure == 0:
		return errors.New("the period, its reason and the effect of an erasure must be stated")
	case r.Erasure == ErasureLeaves && r.Remains == "":
		return errors.New("ErasureLeaves requires Remains")
	case r.Erasure == ErasureUnneeded && (r.Remains != "" || r.Traces != nil || r.Expiring != nil):
		return errors.New("records that hold nothing about patients have no Remains, Traces or Expiring")
	case s != RetentionSetting{} && (s.Name == "" || s.MinYears < 1 || s.MaxYears < s.MinYears):
		return errors.New("a setting needs a name and bounds")
	case s.Name != "" && r.Erasure != ErasureDeletes:
		return errors.New("only records that an erasure deletes can have a setting")
	}
	return nil
}
