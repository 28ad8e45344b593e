// Package diskfault describes the faults that package labdisk injects. It links no store, so a program that only sends
// faults to a node stays small.
package diskfault
