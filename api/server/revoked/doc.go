// Package revoked remembers which prescribers' certificates have been revoked, whatever the nodes' files say later.
//
// A certificate revocation list (CRL) is no lasting record. A CA drops the entry of an expired card, although the card's
// repeats last for another year. An operator removes a compromised CA, or restores an old file. Each node therefore adds
// what it reads to its [Register], which stores it in the control group and receives what the other nodes have stored.
//
// The invariants are:
//
//   - A register only grows, and merging is commutative and idempotent, so nodes need no order and no leader. The one
//     exception is an ordinary revocation that no CRL has listed for three years, when no order of its card is left.
//   - A suspension is not deleted when it ends. Its entry gains the date of the list that lifted it, which package
//     trust compares with the card's expiry, and is kept for three years after that. Release 0.10 ignores these
//     records.
//   - A node applies what it has read at once, even while it cannot store it.
//   - Every CA that a node has trusted is kept, because only its certificate connects a card with the CA's revocation.
//     A remembered CA is never trusted.
//
// A revocation takes 26 bytes and a suspension 88, both in memory and in the control group. Each kind is spread over
// 256 records by a hash, so a new entry rewrites one record, and a look-up is a binary search in the record's bytes.
package revoked
