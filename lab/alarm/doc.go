// Package alarm makes timers punctual on Linux, for load generators and simulated links. An idle Go scheduler sleeps in
// its network poller for whole milliseconds, and a node's timer slack adds up to four more.
package alarm
