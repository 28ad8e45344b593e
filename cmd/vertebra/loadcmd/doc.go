// Package loadcmd implements the commands that create synthetic patients (generate), send patients to a running cluster
// (load), and build a new cluster's first backup from them (import).
package loadcmd
