// Package recordtest provides an in-memory shard for testing transaction functions. It applies mutations as package
// storage does, and rejects those that a real shard could not accept.
package recordtest
