// Package e2e tests backups on running nodes. The tests have a package of their own because package cluster imports
// package backup: if they were beside its unit tests, go test would compile the cluster a second time.
package e2e
