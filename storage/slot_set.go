package storage

import (
	"encoding/binary"
	"fmt"

	"vertebra/storage/record"
)

// slotSet is a set of slots, including the control slot. The zero value is empty.
type slotSet [record.ControlSlot/64 + 1]uint64

// slotRange returns the set of the slots from low to high inclusive.
func slotRange(low, high record.Slot) (s slotSet) {
	for word := low / 64; word <= high/64; word++ {
		s[word] = wordMask(word, low, high)
	}
	return s
}

// wordMask returns the bits of one word that lie from low to high inclusive.
func wordMask(word, low, high record.Slot) uint64 {
	mask := ^uint64(0)
	if word == low/64 {
		mask <<= low % 64
	}
	if word == high/64 {
		mask &= ^uint64(0) >> (63 - high%64)
	}
	return mask
}

func (s *slotSet) add(slot record.Slot) { s[slot/64] |= 1 << (slot % 64) }

func (s *slotSet) has(slot record.Slot) bool { return s[slot/64]&(1<<(slot%64)) != 0 }

// hasAny reports whether the set has a slot from low to high inclusive.
func (s *slotSet) hasAny(low, high record.Slot) bool {
	for word := low / 64; word <= high/64; word++ {
		if s[word]&wordMask(word, low, high) != 0 {
			return true
		}
	}
	return false
}

// hasAll reports whether the set has every slot from low to high inclusive.
func (s *slotSet) hasAll(low, high record.Slot) bool {
	for word := low / 64; word <= high/64; word++ {
		if ^s[word]&wordMask(word, low, high) != 0 {
			return false
		}
	}
	return true
}

func (s slotSet) union(other slotSet) slotSet {
	for i := range s {
		s[i] |= other[i]
	}
	return s
}

func (s slotSet) without(other slotSet) slotSet {
	for i := range s {
		s[i] &^= other[i]
	}
	return s
}

func (s *slotSet) append(b []byte) []byte {
	for _, word := range s {
		b = binary.BigEndian.AppendUint64(b, word)
	}
	return b
}

func decodeSlotSet(b []byte) (s slotSet, err error) {
	if len(b) != 8*len(s) {
		return s, fmt.Errorf("%w: set of slots", ErrCorrupt)
	}
	for i := range s {
		s[i] = binary.BigEndian.Uint64(b[8*i:])
	}
	return s, nil
}
