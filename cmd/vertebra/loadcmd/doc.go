// Package loadcmd implements the generate and load commands, which create synthetic patients and import patients.
package loadcmd
