// Package centres tests how often and how long requests wait for the network in a cluster of three data centres. It runs
// the real services under the national load, in simulated time, so the results do not depend on the machine. It also
// checks the nodes' own count of the reads that wait. It has only tests:
//
//	VERTEBRA_LONG_TESTS=1 go test ./lab/centres -v
package centres
