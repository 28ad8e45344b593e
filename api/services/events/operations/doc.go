// Package operations serves the event message (NEMS) and signal (MNS) APIs, using the rules in package events.
package operations
