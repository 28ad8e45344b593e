// Package retention ends the life of records in the background, as their record types declare.
//
// Three jobs run on the leader of the control group. Each keeps its progress in a record with a timer, so another leader
// continues it, and each of its steps can be repeated.
//
//   - The sweep (sweep.go) follows every erasure. Package identity has by then deleted the records under the person's NHS
//     numbers, and the sweep removes their traces from records that have other subjects.
//   - After a restore, the erasures that it found in the archive are applied again (restored.go). Until then no client is
//     served.
//   - The expiry (expiry.go) deletes the records of dead patients once a period that an operator has set is over.
//
// Package cluster/backup copies the register of erasures to the backup destinations, and cluster/expunge removes the
// people in it from each node's files.
package retention
