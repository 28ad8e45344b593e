// Package quota says how many requests an application may make: in an interval (a quota)
// and in a second (spike arrest), for each application, for each service of it, for single
// operations and for everything together (contract: demographics 1.3, TOO_MANY_REQUESTS;
// services section 0, 429).
//
// The contract:
//   - A limit holds for the whole cluster. Each node counts what it lets in and is told, four
//     times a second, what the others did: see Ledger. A quota of n is exceeded by at most what the
//     other nodes let in between two tellings, which spike arrest bounds: with r a second,
//     by r/4. Nodes that cannot hear each other each give out the whole of it.
//   - What a node let in before it was started again still counts: the others know it. It is
//     forgotten when all of them stop at once.
//   - Quotas are of intervals of the clock: of the minute, not of the last sixty seconds.
//     Spike arrest is a bucket that holds what a second may bring and fills all the time,
//     so that no two seconds on end bring more than twice that.
//   - What is not limited costs a look into a map. Nothing here blocks, logs or reads a clock
//     of its own, and nothing is kept of applications that have not called lately.
//   - Methods of Ledger are safe for concurrent use; the rest are values.
package quota
