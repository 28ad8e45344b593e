package alias_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"vertebra/api/framework/alias"
)

// TestGeneratedIDMatchesNaiveSearch compares the result with a naive search, for every length that XXH64 treats differently.
func TestGeneratedIDMatchesNaiveSearch(t *testing.T) {
	random := rand.NewChaCha8([32]byte{1})
	for length := range 66 {
		var seed [16]byte
		_, _ = random.Read(seed[:])
		if length%8 == 0 { // the counter wraps
			copy(seed[10:], "\xff\xff\xff\xff\xff")
		}
		prefix, person := strings.Repeat("p", length), people[length%len(people)]
		got, err := alias.NewIDInSlot(bytes.NewReader(seed[:]), "k", prefix, person)
		front := fmt.Sprintf("%s%x-%x-4%03x-%04x-", prefix, seed[:4], seed[4:6], binary.BigEndian.Uint16(seed[6:])&0xfff, binary.BigEndian.Uint16(seed[8:])&0x3fff|0x8000)
		want := alias.Name{Kind: "k"}
		for n := binary.BigEndian.Uint64(seed[8:]); want.ID == "" || !want.InSlotOf(person); n++ {
			want.ID = fmt.Sprintf("%s%012x", front, n&(1<<48-1))
		}
		if err != nil || got != want {
			t.Errorf("drew %s, %v; want %s", got.ID, err, want.ID)
		}
	}
}
