// Package load puts people into a running cluster from NDJSON, one Patient a line, over the
// Locator's stream. `vertebra load`, the sandbox and the bench harness use it.
//
// The contract:
//
//   - When Run returns without an error, the server has answered every line: it was taken,
//     or reported as bad.
//   - Lines about one person take effect in the order of the input. Lines about different
//     people may take effect in any order, and so may different pointers and vaccinations.
//   - What the server cannot take now (unavailable, overloaded, a broken stream) is tried
//     again with the same batch ids, until Options.Patience passes without progress. This
//     is safe: a put equal to what is stored changes nothing.
//   - A line that can never be taken is left out and reported by its number and a reason,
//     which never repeats what the line holds.
//   - Options bounds memory: batches in flight times bytes in a batch.
//   - With a checkpoint, an interrupted Run continues after the last line up to which
//     everything was answered. Some later lines may be sent twice.
//
// Run has ended all of its goroutines when it returns.
package load
