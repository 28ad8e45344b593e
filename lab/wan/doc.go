// Package wan simulates a wide-area network on one machine, for tests, `vertebra dev` and benchmarks. Delay, jitter,
// loss, bandwidth and partitions are set per direction and can change at any time.
//
//   - A [Link] is one direction. Its connections share its bandwidth, and each delivers its bytes in order.
//   - Like a socket, a connection has bounded buffers, and Write blocks when they are full.
//   - Connections lose data only under Drop and Reset; Loss merely delays it. Packets are lost under Loss, any cut, or
//     a backlog of more than a second.
//   - A [File] describes all links. It is parsed strictly and written atomically, so one process can partition others.
package wan
