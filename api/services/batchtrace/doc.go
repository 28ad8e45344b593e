// Package batchtrace finds the NHS numbers for a CSV file of patients. The file arrives in the mailbox X26HC037,
// package matching matches each row, and the reply goes to the sender's mailbox. See docs/services/batch-trace.md.
//
// The message's workflow selects the format. The original form has a header with a reference and a row count. The
// current form has a line of column names, a different column order, and the date of GP registration.
//
// A file of 500,000 rows takes minutes, during which leadership may change. The work is therefore checkpointed, and
// runs in time slices (turns) of a few seconds:
//
//  1. Acquire the sender's checkpoint, which limits each mailbox to one file at a time.
//  2. Read the whole file once to validate it.
//  3. Repeatedly match 500 rows, audit the patients found, and store the results as the next part.
//  4. Send the parts as one message, and delete them.
//
// Each part is stored atomically with the checkpoint, so two nodes that work on one file cannot mix their rows.
// Validation needs 16 bytes of memory per row, and matching holds one part.
package batchtrace
