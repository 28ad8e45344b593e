//go:build !linux

package transport

import "net"

// limitUnsent is a no-op on this platform, so urgent frames can wait behind the socket buffer.
func limitUnsent(net.Conn) {}
