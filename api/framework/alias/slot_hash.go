package alias

import (
	"encoding/binary"
	"math/bits"

	"vertebra/storage/record"
)

// The constants of XXH64, which maps subjects to slots.
const (
	prime1 uint64 = 0x9e3779b185ebca87
	prime2 uint64 = 0xc2b2ae3d27d4eb4f
	prime3 uint64 = 0x165667b19e3779f9
	prime4 uint64 = 0x85ebca77c2b2ae63
	prime5 uint64 = 0x27d4eb2f165667c5

	stripeBytes = 32
	hexDigits   = "0123456789abcdef"
)

// lastDigits returns, as a bit set, the final hexadecimal digits with which text would hash to slot. The sixteen
// candidates share all but the last step of XXH64, which the library cannot repeat on its own. text must be longer than
// a stripe. If its last byte ends a stripe, nothing is shared and all digits are returned.
//
// This is only an optimisation: the caller confirms each digit with Subject.Slot.
func lastDigits(text []byte, slot record.Slot) (digits uint16) {
	if len(text)%stripeBytes == 0 {
		return 1<<len(hexDigits) - 1
	}
	h, rest := stripes(text)
	for ; len(rest) > 8; rest = rest[8:] {
		h = step8(h, binary.LittleEndian.Uint64(rest))
	}
	if len(rest) > 4 && len(rest) < 8 {
		h, rest = step4(h, uint64(binary.LittleEndian.Uint32(rest))), rest[4:]
	}
	for ; len(rest) > 1 && len(rest) < 4; rest = rest[1:] {
		h = step1(h, uint64(rest[0]))
	}
	var word uint64 // the input of the last step, without its last byte
	for i, c := range rest[:len(rest)-1] {
		word |= uint64(c) << (8 * i)
	}
	for i := range len(hexDigits) {
		sum, digit := h, uint64(hexDigits[i])
		switch len(rest) {
		case 8:
			sum = step8(sum, word|digit<<56)
		case 4:
			sum = step4(sum, word|digit<<24)
		default:
			sum = step1(sum, digit)
		}
		sum = (sum ^ sum>>33) * prime2
		sum = (sum ^ sum>>29) * prime3
		if record.Slot((sum^sum>>32)%record.Slots) == slot {
			digits |= 1 << i
		}
	}
	return digits
}

// stripes returns the state of XXH64 after the complete stripes of text, and the remaining bytes.
func stripes(text []byte) (h uint64, rest []byte) {
	one := prime1 // a variable, so that sums may overflow
	a, b, c, d := one+prime2, prime2, uint64(0), -one
	for rest = text; len(rest) >= stripeBytes; rest = rest[stripeBytes:] {
		a, b = round(a, binary.LittleEndian.Uint64(rest)), round(b, binary.LittleEndian.Uint64(rest[8:]))
		c, d = round(c, binary.LittleEndian.Uint64(rest[16:])), round(d, binary.LittleEndian.Uint64(rest[24:]))
	}
	h = bits.RotateLeft64(a, 1) + bits.RotateLeft64(b, 7) + bits.RotateLeft64(c, 12) + bits.RotateLeft64(d, 18)
	for _, lane := range [...]uint64{a, b, c, d} {
		h = (h^round(0, lane))*prime1 + prime4
	}
	return h + uint64(len(text)), rest
}

func round(lane, word uint64) uint64 { return bits.RotateLeft64(lane+word*prime2, 31) * prime1 }
func step8(h, word uint64) uint64    { return bits.RotateLeft64(h^round(0, word), 27)*prime1 + prime4 }
func step4(h, word uint64) uint64    { return bits.RotateLeft64(h^word*prime1, 23)*prime2 + prime3 }
func step1(h, word uint64) uint64    { return bits.RotateLeft64(h^word*prime5, 11) * prime1 }
