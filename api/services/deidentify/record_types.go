package deidentify

import (
	"bytes"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	kept := service.Retention{
		Period: "for ever", Why: "old pseudonyms must stay reversible, and each reversal accountable",
		Erasure: service.ErasureLeaves,
		Remains: "pseudonyms that were issued can still be reversed to the NHS number",
	}
	return []service.RecordType{{
		Table: record.PseudonymKeys, Auxiliary: []record.Table{record.Reidentifications},
		Description: "pseudonym domains, and the log of their use", Retention: kept,
		Reapply: reapply, Reapplied: "keys kept and exemptions ended",
	}}
}

// reapply is the service.Protection of a domain. It keeps the later keys, because their pseudonyms have been issued, and
// ends a registration for direct care that was ended later.
func reapply(tx *txn.Tx, later record.Record) error {
	restored := tx.Version(later.Key)
	switch isExemption := later.Key.Rest == directCareRest; {
	case isExemption && restored != 0 && later.Version == 0:
		tx.Delete(later.Key)
	case !isExemption && later.Version > restored:
		tx.Put(record.Write{Key: later.Key, Version: later.Version, Body: bytes.Clone(later.Body)})
	}
	return nil
}
