// Package outside reads a clock that keeps running while a hypervisor pauses this machine: that of the machine's host
// ([Device]), or that of an NTP server ([Servers]). Package lease explains why a node needs one.
//
// The clock only measures intervals, and an interval must never seem shorter than it was. Its start therefore needs a
// reading that is not late ([Clock.Floor]), and its end one that is not early ([Clock.Read]). Only the end has to wait
// for a server.
package outside
