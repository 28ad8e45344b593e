package freeport

import (
	"net"
	"slices"
	"testing"
)

// Reserved ranges never overlap.
func TestRowsShareNothing(t *testing.T) {
	had := map[string]bool{}
	for range 300 {
		row, err := Reserve(Most)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = row.Close() })
		for _, address := range row.Addresses() {
			if had[address] {
				t.Fatalf("%s was given twice", address)
			}
			had[address] = true
		}
	}
}

// A port in use for either TCP or UDP is not free.
func TestListenedAtIsNotFree(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	packets, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer packets.Close()
	if isFree(listener.Addr().String()) || isFree(packets.LocalAddr().String()) {
		t.Error("an address at which somebody listens is called free")
	}
}

func TestRowsHaveALength(t *testing.T) {
	for _, count := range []int{-1, 0, Most + 1} {
		if _, err := Reserve(count); err == nil {
			t.Errorf("a row of %d", count)
		}
	}
	row, err := Reserve(3)
	if err != nil {
		t.Fatal(err)
	}
	defer row.Close()
	if a := row.Addresses(); len(a) != 3 || !slices.IsSorted(a) {
		t.Errorf("%q", a)
	}
}
