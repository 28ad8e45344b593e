//go:build !linux

package machine

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"strings"
)

// SocketOwner returns the ID of the user who owns the TCP socket that is connected from one address of this machine to
// another. On this platform it asks lsof, and finds only the sockets of this process's user.
func SocketOwner(from, to netip.AddrPort) (uid int, err error) {
	uid = os.Geteuid()
	sockets, err := exec.Command("lsof", "-nPa", "-Fn", "-u", strconv.Itoa(uid), fmt.Sprint("-iTCP:", from.Port())).Output()
	if err != nil {
		return 0, fmt.Errorf("lsof: %w", err)
	}
	unmapped := func(a netip.AddrPort) netip.AddrPort { return netip.AddrPortFrom(a.Addr().Unmap(), a.Port()) }
	if !strings.Contains(string(sockets), fmt.Sprintf("\nn%s->%s\n", unmapped(from), unmapped(to))) {
		return 0, errors.New("the connection does not belong to the node's user")
	}
	return uid, nil
}
