// Package rpc names the calls between nodes, and encodes their statuses and timings. Its numbers are part of the wire
// format. The bodies of the calls belong to the packages that make them.
package rpc
