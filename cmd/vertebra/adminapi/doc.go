// Package adminapi is the client of a node's admin port. It also defines the messages that the client shares with the
// server in package node, and signs applications in.
package adminapi
