package transport

import (
	"net"
	"syscall"
)

// unsentBytes limits the unsent data in the kernel's socket buffer. By default megabytes could queue there ahead of a
// heartbeat. Data that is sent but unacknowledged does not count, so throughput on high-latency links is unaffected.
const (
	unsentBytes        = 128 << 10
	tcpNotSentLowWater = 25 // TCP_NOTSENT_LOWAT
)

// limitUnsent applies unsentBytes to a TCP connection, on a best-effort basis.
func limitUnsent(conn net.Conn) {
	tcp := tcpConn(conn)
	if tcp == nil {
		return
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpNotSentLowWater, unsentBytes)
	})
}
