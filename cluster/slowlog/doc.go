// Package slowlog keeps a node's recent slow requests in memory, with the causes for which they waited.
//
// The causes are for operators only, because a conflict reveals that a patient's record is being changed. The only part
// of an entry that comes from a client is its request ID, which is a UUID.
package slowlog
