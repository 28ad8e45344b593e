// Package ordering gives the changes of a patient who has several NHS numbers one order, although the numbers lie in
// different shards.
//
// A change reads all of the numbers, and is decided by one transaction under one of them. Its writes under the others
// are steps, which that transaction stores and which cannot be rejected. It is not a general transaction: a reader may
// see the decision before its steps, until the request is acknowledged.
//
// Each number has a record that names the decider, the one number under which changes may now be decided:
//
//  1. Read that record with the service's own, under every number. Finish any stored steps, and start again.
//  2. Unless all of them name the change's number as the decider, make them do so, and start again.
//  3. Commit the decision and its steps, provided that the decider's record has not changed since before the others
//     were read.
//  4. Apply each step once, and remove them. A task does that if the request does not.
//
// Of two changes under different numbers, the one that began to read later found the other's record naming a different
// decider. The other had therefore committed by then, or fails its precondition. Changes under the same number are
// ordered by their own transactions, and storing steps changes the decider's record.
//
// Nothing is locked, so a client that disappears delays no other. A patient with one number needs only step 3, and so
// does a merged patient whose changes keep arriving under the same number.
package ordering
