// Package alias makes one record of one id, where the id is the client's choice and
// names no person: the record is stored with its person, and an alias in the shard
// of the id's own slot leads there.
//
// The alias is made first, the record after it, in two shards and so in two
// decisions; in one where they share a shard. What is guaranteed in spite of crashes, lost answers and proposals that
// arrive late is: of one id there is never more than one record, and never one that
// its alias does not lead to. How, and what may be left behind, is in DESIGN.md.
//
// A service fills in a Making and wraps the Placement of it; a Procedure is run by
// whoever can take decisions: the edge over a cluster, a test over a map. The package
// knows neither. Its values are used by one goroutine at a time.
package alias
