// Package versions names the cluster version of each release.
//
// The cluster version determines which features may appear in the log and in messages between nodes. A release reads
// all versions up to its own, and writes only the version that every node supports. It can therefore run beside the
// previous release. New features are enabled once the last node is upgraded, after which that release cannot connect.
//
// Everything that is new in a release shares that release's version. The package imports nothing, so that any layer
// above storage and consensus can use it.
package versions
