// Package e2e tests the jobs, the planner, the status and moves on running nodes. The tests have a package of their own
// because package cluster imports those parts: if they were beside their unit tests, go test would compile most of the
// cluster a second time. Tests that need a node's private state are in package cluster.
package e2e
