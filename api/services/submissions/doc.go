// Package submissions stores the activity that providers send as files (contract bulk-data.md, section 7). A file arrives as a
// message in the mailbox X26HC038, each of its lines is stored with the person that it means, and a report goes back.
//
// The work is done in turns of a few seconds, and all that a turn has done is stored in the organisation's progress record:
//
//  1. wait for the mailbox's earlier files, and for the file that the organisation has under way
//  2. read the whole file once, to see that it can be unpacked and is within the limits
//  3. store a batch of lines, and save the counts with the place of the next batch; and so on
//  4. send the report
//
// A place includes the state of the decompressor, so a turn goes on where the last one ended, on any node.
//
// An identifier names no person, so a line takes two decisions in two shards. The first is on the identifier's owner record, which
// says what is to be stored and with whom. The second makes the person's records say the same. Three invariants make it safe to
// repeat a batch, also on a node that does not know yet that it has lost the file:
//
//   - The batches of an organisation have rising stamps. An owner refuses an earlier stamp than its own, and answers its own with
//     the verdicts that it gave the first time. So a line is counted once, and as what it was.
//   - An owner numbers its states, and a resource has that number as its version. An older state never replaces a newer one.
//   - A resource that leaves a person leaves a fence with its number there, which keeps a late proposal from bringing it back. It
//     leaves before it is stored with another person, so it is never held twice.
//
// Everything is safe for concurrent use.
package submissions
