//go:build race

package clustertest

// testsPerCore is how many tests run at once for each core.
const testsPerCore = 1
