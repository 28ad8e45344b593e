// Package machine tunes the process for running a node and checks that the host has enough resources.
package machine
