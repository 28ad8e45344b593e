package deidentify

import (
	"bytes"
	"encoding/hex"
	"math/rand/v2"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"vertebra/lab/property"
)

func unhex(t testing.TB, s string) []byte {
	t.Helper()
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestVectors checks the examples in appendix A of RFC 5297.
func TestVectors(t *testing.T) {
	for _, c := range []struct {
		key        string
		associated []string
		plain      string
		sealed     string
	}{
		{
			"fffefdfc fbfaf9f8 f7f6f5f4 f3f2f1f0 f0f1f2f3 f4f5f6f7 f8f9fafb fcfdfeff",
			[]string{"10111213 14151617 18191a1b 1c1d1e1f 20212223 24252627"},
			"11223344 55667788 99aabbcc ddee",
			"85632d07 c6e8f37f 950acd32 0a2ecc93 40c02b96 90c4dc04 daef7f6a fe5c",
		},
		{
			"7f7e7d7c 7b7a7978 77767574 73727170 40414243 44454647 48494a4b 4c4d4e4f",
			[]string{
				"00112233 44556677 8899aabb ccddeeff deaddada deaddada ffeeddcc bbaa9988 77665544 33221100",
				"10203040 50607080 90a0", "09f91102 9d74e35b d84156c5 635688c0",
			},
			"74686973 20697320 736f6d65 20706c61 696e7465 78742074 6f20656e 63727970 74207573 696e6720 5349562d 414553",
			"7bdb6e3b 432667eb 06f4d14b ff2fbd0f cb900f2f ddbe4043 26601965 c889bf17 dba77ceb 094fa663 b7a3f748 ba8af829 ea64ad54 4a272e9c 485b62a3 fd5c0d",
		},
	} {
		var associated [][]byte
		for _, a := range c.associated {
			associated = append(associated, unhex(t, a))
		}
		s, err := newSIV(unhex(t, c.key), associated...)
		if err != nil {
			t.Fatal(err)
		}
		sealed := s.seal(nil, unhex(t, c.plain))
		if !bytes.Equal(sealed, unhex(t, c.sealed)) {
			t.Errorf("sealed %x", sealed)
		}
		if plain, ok := s.open(sealed); !ok || !bytes.Equal(plain, unhex(t, c.plain)) {
			t.Errorf("opened %x %v", plain, ok)
		}
	}
}

// A round trip succeeds, but fails after a bit flip or with other associated data.
func TestSealOpens(t *testing.T) {
	key := make([]byte, KeyBytes)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(key)
	one, err := newSIV(key, []byte("one"))
	if err != nil {
		t.Fatal(err)
	}
	other, err := newSIV(key, []byte("two"))
	if err != nil {
		t.Fatal(err)
	}
	property.Check(t, func(t *rapid.T) {
		plain := rapid.SliceOfN(rapid.Byte(), 0, 100).Draw(t, "plain")
		sealed := one.seal(nil, plain)
		if again := one.seal([]byte("x"), plain); !bytes.Equal(again[1:], sealed) {
			t.Fatal("sealed twice, differently")
		}
		if _, ok := other.open(bytes.Clone(sealed)); ok {
			t.Fatal("opened with other associated data")
		}
		bit := rapid.IntRange(0, len(sealed)*8-1).Draw(t, "bit")
		changed := bytes.Clone(sealed)
		changed[bit/8] ^= 1 << (bit % 8)
		if _, ok := one.open(changed); ok {
			t.Fatal("opened although a bit was changed")
		}
		if got, ok := one.open(sealed); !ok || !bytes.Equal(got, plain) {
			t.Fatal("did not open")
		}
	})
	if _, ok := one.open(make([]byte, 15)); ok {
		t.Error("opened what is too short")
	}
	if _, err := newSIV(make([]byte, 20)); err == nil {
		t.Error("a key of 20 bytes")
	}
}
