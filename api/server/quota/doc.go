// Package quota implements cluster-wide rate limits. A limit has a quota per interval and a spike limit per second. It
// applies to an application, to an application's use of one service, to one operation, or to all requests.
//
// Each node counts the requests that it admits in a [Ledger], and exchanges counts with the other nodes four times a
// second. A quota can be exceeded by the requests that other nodes admit between two exchanges, which is at most r/4
// with a spike limit of r. During a partition, each side grants the whole quota. Counts survive a node's restart
// through its peers, and are lost only if all nodes stop together.
//
// Quotas use fixed windows aligned to the clock. The spike limit is a continuously refilled token bucket that holds one
// second of requests.
//
// An unlimited request costs only map look-ups. The package does no I/O, takes its clock from the caller, and discards
// idle counters.
package quota
