// Package meter reads the resource usage of servers. CPU time of local processes comes from the kernel, and fsyncs and
// bytes written from a node's metrics.
//
// Unavailable values are zero rather than errors, so a run continues while a node is down. Reading CPU time costs the
// server nothing; [Server.Read] also scrapes its metrics.
package meter
