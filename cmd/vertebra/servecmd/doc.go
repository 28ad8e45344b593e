// Package servecmd implements the commands that run nodes: serve, for one node of a cluster, and dev, for a sandbox.
package servecmd
