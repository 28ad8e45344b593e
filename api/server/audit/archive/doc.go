// Package archive ships each node's audit entries to the patients' shards, indexes them, seals them into chains, moves
// old ones to a folder or bucket, and serves queries and verification over all of them. Package audit defines the
// formats.
package archive
