// Package jobapi has the types through which a shard's jobs call the code above the cluster: events and their
// deliveries, dead letters, and timers. Package jobs runs them. This package imports only base and record, so a package
// that implements an outbox or a timer links no store.
package jobapi
