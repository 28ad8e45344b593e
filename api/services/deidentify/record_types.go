package deidentify

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	return []service.RecordType{
		service.InternalTables("keys that make pseudonyms, and the log of their use",
			record.PseudonymKeys, record.Reidentifications).Kept(service.Retention{
			Period: "for ever", Why: "old pseudonyms must stay reversible, and each reversal accountable",
			Erasure: service.ErasureLeaves,
			Remains: "pseudonyms that were issued can still be reversed to the NHS number",
		}),
	}
}
