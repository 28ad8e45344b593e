// Package datacmd implements the commands that protect and repair stored data: backup, check and recover.
package datacmd
