// Package drive runs clients in a closed or an open loop.
//
//   - In a closed loop, each client starts an operation when its previous one completes. This measures cost and
//     throughput.
//   - In an open loop, operations arrive as a seeded Poisson process. Latency counts from the arrival, including any
//     wait for a free client, so there is no coordinated omission. Arrivals that still wait shortly after the end are
//     counted as Unsent, with the time that they waited, and mean that the rate was not sustained.
//   - Generating an operation and checking its response are not timed.
//   - Lateness is the delay that timers and a busy machine add on the client's side. It is never subtracted.
//   - All time comes from package time, so tests can use a synctest bubble.
package drive
