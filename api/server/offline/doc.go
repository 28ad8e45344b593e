// Package offline runs the services' own transactions, hooks and tasks on a few patients in memory, without a node.
// `vertebra import` uses it, and so has no rules of its own.
//
// An [Engine] sees only the records that it was given. Its results equal those of a cluster if the caller gives it
// every patient that the work can reach: the numbers that merges join for a load, and the patients with one birth date
// for duplicate checks. Near matches span birth dates, so the caller finds those itself, with matching.IsNearMatch.
// Events are dropped, because a new cluster has no subscribers.
package offline
