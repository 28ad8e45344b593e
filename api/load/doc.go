// Package load bulk-loads NDJSON into a running cluster over the Locator's stream. `vertebra load`, the sandbox and the
// benchmark harness use it.
//
//   - When [Run] succeeds, every line has been stored or reported as bad.
//   - Lines for one patient are applied in input order. So are their summaries. Other lines are unordered.
//   - Transient failures are retried with the same batch ids until Options.StallTimeout passes without progress. This is
//     safe because puts are idempotent.
//   - An invalid line is skipped, and reported with its number and a reason that never quotes its content.
//   - Memory is bounded by the number of batches in flight times the batch size, plus 200 bytes for each merge.
//   - With a checkpoint, an interrupted load resumes after the longest completed prefix. Later lines may be sent twice.
//
// Run stops all its goroutines before it returns.
package load
