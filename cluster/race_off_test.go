//go:build !race

package cluster

// testsPerCore is how many tests run at once for each core.
const testsPerCore = 3
