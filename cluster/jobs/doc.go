// Package jobs runs a shard leader's background work: firing timers, delivering events, collecting old versions,
// upgrading records written by older releases, and driving splits and merges. Each job is a loop that finds pending
// work, performs it and sets failures aside to retry. The loops sleep while another node leads the shard.
package jobs
