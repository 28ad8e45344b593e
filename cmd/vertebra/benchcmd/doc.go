// Package benchcmd implements the bench command. The measurements themselves are in the packages under bench.
package benchcmd
