// Package sender names the scope of the identifiers that clients choose for their records.
//
// Two organisations can choose the same identifier, and one application can serve many organisations. A write therefore
// replaces or withdraws a record by such an identifier only if the same organisation sent that record, or a closed
// one that it has succeeded; see [Lineage]. Services store the result of [Of] with each record. For a record that was
// stored without it, a [Lookup] consults the audit log.
package sender
