package machine

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strconv"
	"strings"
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

func ownerInTable(ipv6 bool, from, to netip.AddrPort) (uid int, err error) {
	name := "/proc/self/net/tcp"
	if ipv6 {
		name += "6"
	}
	table, err := os.Open(name)
	if ipv6 && errors.Is(err, os.ErrNotExist) { // IPv6 is disabled
		return 0, errNoSocket
	}
	if err != nil {
		return 0, err
	}
	defer table.Close()
	return findOwner(table, tableAddress(from, ipv6), tableAddress(to, ipv6))
}

// tableAddress formats an address as the kernel does: in hexadecimal, as words in the machine's byte order.
func tableAddress(address netip.AddrPort, ipv6 bool) string {
	octets := address.Addr().Unmap().AsSlice()
	if ipv6 {
		octets = new(address.Addr().As16())[:]
	}
	var text strings.Builder
	for i := 0; i < len(octets); i += 4 {
		fmt.Fprintf(&text, "%08X", binary.NativeEndian.Uint32(octets[i:]))
	}
	return fmt.Sprintf("%s:%04X", &text, address.Port())
}

// findOwner searches a table in the format of /proc/net/tcp.
func findOwner(table io.Reader, from, to string) (uid int, err error) {
	const local, remote, owner, inode = 1, 2, 7, 9
	rows := bufio.NewScanner(table)
	for rows.Scan() {
		if !strings.Contains(rows.Text(), from) {
			continue
		}
		fields := strings.Fields(rows.Text())
		if len(fields) <= inode || fields[local] != from || fields[remote] != to {
			continue
		}
		// A socket that its process has closed has no inode, and the kernel may list it as root's.
		if fields[inode] != "0" {
			return strconv.Atoi(fields[owner])
		}
	}
	if err := rows.Err(); err != nil {
		return 0, err
	}
	return 0, errNoSocket
}
