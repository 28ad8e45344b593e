// Package base has the IDs, positions, levels of freshness and errors that every layer of a node names. It imports only
// package record, so a package that needs these names links no store.
package base
