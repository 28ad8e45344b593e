// Package freeport reserves loopback ports for child processes that take their addresses as flags.
//
// Listening on port 0 and closing the listener is racy: another caller or an outgoing connection may get the same port.
// Here a range stays reserved until it is closed or the process exits. The method is that of
// github.com/hashicorp/consul/sdk/freeport, which is not used because it checks only TCP and writes to standard error.
package freeport
