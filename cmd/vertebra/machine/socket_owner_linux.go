package machine

import (
	"errors"
	"net"
	"net/netip"
	"os"

	"github.com/prometheus/procfs"
)

var errNoSocket = errors.New("no process on this machine has the connection open")

// SocketOwner returns the ID of the user who owns the TCP socket that is connected from one address of this machine to
// another. It reads the kernel's tables from /proc, because a service manager may forbid netlink.
func SocketOwner(from, to netip.AddrPort) (uid int, err error) {
	// The kernel writes a table in pieces, and can skip a row if others close meanwhile.
	const attempts = 3
	for range attempts {
		// A socket of IPv6 can also connect to an address of IPv4.
		for _, ipv6 := range []bool{false, true} {
			uid, err = ownerInTable(ipv6, from, to)
			if !errors.Is(err, errNoSocket) {
				return uid, err
			}
		}
	}
	return 0, err
}

// ownerInTable looks for a connection in the table of one version of IP.
func ownerInTable(ipv6 bool, from, to netip.AddrPort) (uid int, err error) {
	process, err := procfs.NewFS("/proc/self") // a service manager may hide /proc/net
	if err != nil {
		return 0, err
	}
	//lint:ignore SA1019 The replacement needs netlink.
	read, readIPv6 := process.NetTCP, process.NetTCP6
	if ipv6 {
		read = readIPv6
	}
	sockets, err := read()
	if ipv6 && errors.Is(err, os.ErrNotExist) { // IPv6 is disabled
		return 0, errNoSocket
	}
	if err != nil {
		return 0, err
	}
	for _, s := range sockets {
		// A socket that its process has closed has no inode, and the kernel may list it as root's.
		if s.Inode != 0 && isAddress(from, s.LocalAddr, s.LocalPort) && isAddress(to, s.RemAddr, s.RemPort) {
			return int(s.UID), nil
		}
	}
	return 0, errNoSocket
}

// isAddress reports whether an IP address and a port are those of want, in either version of IP.
func isAddress(want netip.AddrPort, ip net.IP, port uint64) bool {
	return port == uint64(want.Port()) && ip.Equal(want.Addr().AsSlice())
}
