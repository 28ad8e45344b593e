// Package faultpoint names the points between the steps of splits, merges, backups, restores and recoveries.
//
// Some defects appear only when a fault falls between two particular steps, which faults at random times almost never
// do. The simulator attaches a [Hook] to a node's context to count the points and to inject faults at them. Without a
// hook, [Reach] does nothing.
package faultpoint
