// Package datadir manages a node's data directory: its identity, its stores, their encryption, and the handling of
// corruption.
//
// Corrupt data is never served. It is moved aside, together with everything that depends on it, and rebuilt from other
// nodes. The data of a diverged replica is kept until an operator removes it.
package datadir
