package freeport

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
)

// The ports are below the ephemeral range (32768 on Linux, 49152 elsewhere), so a killed node can bind its ports again.
const (
	lowest  = 10_000
	highest = 30_000
	// slot is the distance between ranges. A listener on the first port locks the rest.
	slot  = 16
	tries = 10_000
)

// Most is the largest number of ports in a range.
const Most = slot - 1

// ErrNoPorts is returned when no range is free.
var ErrNoPorts = errors.New("freeport: no free ports")

// Row is a reserved range of consecutive ports on 127.0.0.1.
type Row struct {
	lock      net.Listener
	addresses []string
}

// Reserve reserves 1 to [Most] ports that are free for both TCP and UDP. Close the range after the process that uses it
// exits.
func Reserve(count int) (*Row, error) {
	if count < 1 || count > Most {
		return nil, fmt.Errorf("freeport: a row has 1 to %d ports, not %d", Most, count)
	}
	for range tries {
		first := lowest + slot*rand.IntN((highest-lowest)/slot)
		lock, err := net.Listen("tcp", loopback(first))
		if err != nil {
			continue
		}
		row := &Row{lock: lock}
		for port := first + 1; port <= first+count && isFree(loopback(port)); port++ {
			row.addresses = append(row.addresses, loopback(port))
		}
		if len(row.addresses) == count {
			return row, nil
		}
		_ = row.Close()
	}
	return nil, ErrNoPorts
}

// Addresses returns the ports as host:port, in ascending order.
func (r *Row) Addresses() []string { return r.addresses }

// Close releases the ports.
func (r *Row) Close() error { return r.lock.Close() }

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

func isFree(address string) bool {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return false
	}
	defer listener.Close()
	packets, err := net.ListenPacket("udp", address)
	if err != nil {
		return false
	}
	return packets.Close() == nil
}
