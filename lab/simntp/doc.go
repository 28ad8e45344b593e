// Package simntp is an NTP server for tests. It needs no network, and works in simulated time.
package simntp
