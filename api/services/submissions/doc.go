// Package submissions stores the activity that providers send as NDJSON files. A file arrives in the mailbox X26HC038,
// each line is stored with its patient, and the sender receives a report. See docs/services/submissions.md.
//
// The work runs in time slices (turns) of a few seconds, with one checkpoint for each organisation:
//
//  1. Wait for the mailbox's earlier files, and for the organisation's current file.
//  2. Read the whole file once, to check that it decompresses and is within the limits.
//  3. Repeatedly store a batch of lines, and save the counts and the file position.
//  4. Send the report.
//
// The position includes the decompressor's state, so any node can resume from it.
//
// A resource's identifier does not determine its patient, so each line takes two transactions in two shards. The first
// updates the identifier's owner record, which says what is stored and for which patient. The second updates the
// patient's records to match. Three invariants make it safe to repeat a batch, even on a deposed leader:
//
//   - An organisation's batches have increasing stamps. An owner rejects an older stamp, and returns its stored results
//     for the same stamp. Each line is therefore counted once, with its original outcome.
//   - An owner numbers its states, and the number is the resource's version. An older state never replaces a newer one.
//   - Removing a resource leaves a fence with that number, so a delayed proposal cannot restore it. A resource is
//     removed before it is stored for another patient, so two patients never have it at once.
package submissions
