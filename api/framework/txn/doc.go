// Package txn builds optimistic transactions on one shard.
//
// A transaction function reads and writes through a [Tx]. Every record that it reads becomes a precondition, and the
// shard applies the writes only if all those records still have the versions that were read. Otherwise the function
// runs again on a newer snapshot, so it must be pure. A [Table] adds encoding and decoding.
//
// There are three limits:
//
//   - Reads see the snapshot, and not the transaction's own writes. A transaction may write each key only once.
//   - A scan depends on the records that it returned, and does not detect a concurrent insert. An invariant over a
//     range needs a guard record that every insert updates.
//   - All keys must be in one shard, which is guaranteed only for subjects in the same slot.
//
// After the loss of a leader, a transaction runs again only if it stores an outcome or is marked [Repeatable].
package txn
