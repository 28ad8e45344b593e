// Package archive ships each node's audit entries to the patients' shards, indexes them, and serves queries over them.
// Package audit defines the log, block and index formats.
package archive
