// Package bench measures a running node from the client's side, over the protocols that real clients use.
//
//   - The node must be loaded with the synthetic patients of a seed (bench/people). The seed also determines which
//     patients are requested, so each client sends the same sequence in every run.
//   - [Preparation] loads them into a cluster that holds other data, and changes none of it.
//   - Every response is checked, and one that lacks the expected patient is a fault. TOO_MANY_MATCHES is a correct
//     response, but is counted separately. A [Result] with faults is not a valid measurement.
//   - [Run] is a closed loop. A stalled node receives fewer requests, so the percentiles understate what a fixed
//     arrival rate would show. Latency covers correct responses only, up to their last byte.
//   - Read and search workloads change no data. [Fresh] renames patients and then restores their names.
//
// The package never prints, logs or returns in an error an NHS number or a name.
package bench
