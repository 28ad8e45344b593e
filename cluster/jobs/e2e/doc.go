// Package e2e tests the jobs on running nodes. The tests have a package of their own because package cluster imports
// package jobs: if they were beside its unit tests, go test would compile most of the cluster a second time.
package e2e
