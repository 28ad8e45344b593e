// Package clinical decides what a record says to a reader: the text of a narrative, the sections and allergies of a GP
// summary, the state and directions of a medicine, and the statuses that qualify a record.
//
// The patient summary, the record view and the record search all read records through it, so that they cannot
// disagree. It works on resources that have already been redacted, and returns plain text.
package clinical
