package service

import (
	"vertebra/api/framework/access"
	"vertebra/api/framework/visibility"
	"vertebra/storage/record"
)

// RecordType declares one kind of record. Exports, recalls, the whole record, the record search, the locator, restores
// and the back office's operations all derive their lists from these declarations, so a new kind needs no edit there.
type RecordType struct {
	// Table holds the records. Auxiliary lists the tables of their parts, indexes and follow-up tasks.
	Table     record.Table
	Auxiliary []record.Table
	// Description names the records in the plural, for operators and the back office.
	Description string
	// Internal is set instead of Table and Description for tables that no client or operator sees, and gives the reason.
	// With Reapply, Table is set too.
	Internal string

	// Retention says how long the records are kept, and what the erasure of a person does to them. It must be stated.
	Retention Retention
	// Life says what a patient's life events do to the records. It is nil only if their subjects are not patients.
	Life *LifeEvents
	// Visibility has a rule for each resource type that the records hold. No view discloses a type without a rule.
	Visibility []visibility.Rule

	// If set, Export adds the records to bulk exports.
	Export ExportSpec
	// Activity shows the exported resources with submitted activity in the record search and the whole record. It is for
	// records that have no read operation of their own.
	Activity bool
	// If set, Recall adds the records to recalls. Table.FeedsRecallIndex must then be true.
	Recall RecallSource
	// If set, Part adds the records to a patient's whole record.
	Part RecordPart
	// Sections adds the records to the record search, and Kinds to the locator.
	Sections []Section
	Kinds    []RecordKind

	// If set, Reapply preserves changes that a point-in-time restore must not undo. Reapplied describes them.
	Reapply   Protection
	Reapplied string
	// ReapplyDeletions passes the deletions of a patient's records to Reapply too. It suits only records that never
	// expire, because a restore cannot see why one is gone. Deletions in the control group are always passed.
	ReapplyDeletions bool
	// If set, Withdrawn selects the absent records that a restore passes to Reapply as deleted. Without ReapplyDeletions
	// the deletions are not recorded, so they cost nothing, and only those up to the archive's newest moment are found.
	Withdrawn func(Absence) (bool, error)
	// If set, ReapplyReads reduces a record to the part that Reapply reads, so that an archive gains nothing else with it.
	ReapplyReads func(record.Record) (record.Record, error)
	// If set, Sharing extends the protection to all NHS numbers of a patient. It requires Reapply.
	Sharing *Sharing
}

// RecallSource describes how a recall reads a table.
type RecallSource struct {
	Administrations AdministrationsFunc
	// Type is the resource type whose visibility rule covers the records.
	Type string
	// If set, Backfill names the backfill that completes the table's older records.
	Backfill string
}

// InternalTables declares tables that no client or operator sees.
func InternalTables(reason string, tables ...record.Table) RecordType {
	return RecordType{Internal: reason, Auxiliary: tables}
}

// Kept returns the record type with its retention.
func (t RecordType) Kept(r Retention) RecordType {
	t.Retention = r
	return t
}

// Tables returns Table, if it is set, and Auxiliary.
func (t RecordType) Tables() []record.Table {
	if t.Table == 0 {
		return t.Auxiliary
	}
	return append([]record.Table{t.Table}, t.Auxiliary...)
}

// Catalogue lists the record types of several services, in the order of the services.
type Catalogue []DeclaredType

// DeclaredType is a record type together with the name and access policy of its service.
type DeclaredType struct {
	RecordType
	Service string
	Policy  access.Policy
}

// With returns a catalogue that also has the record types of a service.
func (c Catalogue) With(policy access.Policy, types ...RecordType) Catalogue {
	all := append(Catalogue(nil), c...)
	for _, t := range types {
		all = append(all, DeclaredType{RecordType: t, Policy: policy})
	}
	return all
}

// Visibility returns the visibility rules of all record types.
func (c Catalogue) Visibility() visibility.Policy {
	var rules []visibility.Rule
	for _, t := range c {
		rules = append(rules, t.Visibility...)
	}
	return visibility.NewPolicy(rules)
}

// Exports returns the tables that bulk exports read.
func (c Catalogue) Exports() (all []ExportSpec) {
	for _, t := range c {
		if t.Export.Resources != nil {
			all = append(all, t.Export)
		}
	}
	return all
}

// Personal returns the record types whose subjects are patients.
func (c Catalogue) Personal() (all Catalogue) {
	for _, t := range c {
		if t.Life != nil {
			all = append(all, t)
		}
	}
	return all
}
