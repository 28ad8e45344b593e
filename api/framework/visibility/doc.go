// Package visibility decides, once for each resource type, what a caller may see of a patient's resources.
//
// The service that owns a type declares a [Rule] for it. The rule lists the paths by which the type may leave the cluster
// for an unrestricted, a restricted and a very restricted patient, what is redacted for the last two, and which elements
// a pseudonymised export keeps. A service applies its own rule to its reads and searches. The paths that cut across
// services (record search, the whole record, exports, cohort filters and recalls) look the rule up in the node's
// [Policy].
//
// Invariants:
//
//   - A type without a rule is invisible on every path: the zero Rule allows nothing.
//   - A query matches against the result of [Rule.Show], never against the stored resource. A caller therefore cannot
//     filter by a value that it cannot read.
//   - Projections list what they keep, so an element that no rule names is dropped.
//
// Whether a caller may use an operation at all is decided earlier, by package access.
//
// Rules and policies are immutable and safe for concurrent use.
package visibility
