package deidentify

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/subtle"
	"encoding/binary"
	"sync"
)

const blockBytes = aes.BlockSize

// block is one block of the cipher.
type block [blockBytes]byte

// siv implements AES-SIV (RFC 5297), a deterministic authenticated encryption, for fixed associated data. It is safe
// for concurrent use.
//
// The standard library has no SIV. This one computes S2V over the associated data once, so a value of one block costs
// only two block operations.
type siv struct {
	mac, ctr cipher.Block
	// whole and padded are CMAC's subkeys (RFC 4493, 2.3).
	whole, padded block
	// before is S2V over everything but the plaintext.
	before block
	// scratch pools *sivScratch, because buffers passed to cipher.Block escape to the heap.
	scratch *sync.Pool
}

type sivScratch struct{ state, count, stream block }

// newSIV returns a cipher that uses the first half of key for S2V, and the second for CTR.
func newSIV(key []byte, associated ...[]byte) (*siv, error) {
	half := len(key) / 2
	mac, err := aes.NewCipher(key[:half])
	if err != nil {
		return nil, err
	}
	ctr, err := aes.NewCipher(key[half:])
	if err != nil {
		return nil, err
	}
	s := &siv{mac: mac, ctr: ctr, scratch: &sync.Pool{New: func() any { return new(sivScratch) }}}
	var zero block
	mac.Encrypt(s.whole[:], zero[:])
	s.whole.double()
	s.padded = s.whole
	s.padded.double()
	scratch := new(sivScratch)
	s.before = s.cmac(scratch, zero[:])
	for _, data := range associated {
		s.before.double()
		of := s.cmac(scratch, data)
		subtle.XORBytes(s.before[:], s.before[:], of[:])
	}
	return s, nil
}

// double multiplies by x in GF(2^128) (RFC 5297, 2.3), in constant time.
func (b *block) double() {
	high, low := binary.BigEndian.Uint64(b[:8]), binary.BigEndian.Uint64(b[8:])
	carry := -(high >> 63) & 0x87
	binary.BigEndian.PutUint64(b[:8], high<<1|low>>63)
	binary.BigEndian.PutUint64(b[8:], low<<1^carry)
}

// cmac is AES-CMAC (RFC 4493).
func (s *siv) cmac(scratch *sivScratch, message []byte) block {
	state := &scratch.state
	*state = block{}
	for len(message) > blockBytes {
		subtle.XORBytes(state[:], state[:], message[:blockBytes])
		s.mac.Encrypt(state[:], state[:])
		message = message[blockBytes:]
	}
	subtle.XORBytes(state[:], state[:], message)
	if len(message) == blockBytes {
		subtle.XORBytes(state[:], state[:], s.whole[:])
	} else {
		state[len(message)] ^= 0x80
		subtle.XORBytes(state[:], state[:], s.padded[:])
	}
	s.mac.Encrypt(state[:], state[:])
	return *state
}

// vector completes S2V with the plaintext. copied is a scratch buffer, which it returns for reuse.
func (s *siv) vector(scratch *sivScratch, plain, copied []byte) (v block, _ []byte) {
	if len(plain) < blockBytes {
		t := s.before
		t.double()
		subtle.XORBytes(t[:], t[:], plain)
		t[len(plain)] ^= 0x80
		return s.cmac(scratch, t[:]), copied
	}
	copied = append(copied[:0], plain...)
	end := copied[len(copied)-blockBytes:]
	subtle.XORBytes(end, end, s.before[:])
	return s.cmac(scratch, copied), copied
}

// xor encrypts or decrypts text in place, in CTR mode with v as the IV.
func (s *siv) xor(scratch *sivScratch, v block, text []byte) {
	scratch.count = v
	scratch.count[8] &= 0x7f // RFC 5297, 2.6: so that 32 bit counters never overflow
	scratch.count[12] &= 0x7f
	for len(text) > 0 {
		s.ctr.Encrypt(scratch.stream[:], scratch.count[:])
		text = text[subtle.XORBytes(text, text, scratch.stream[:]):]
		low := binary.BigEndian.Uint64(scratch.count[8:]) + 1
		binary.BigEndian.PutUint64(scratch.count[8:], low) // two cleared bits: it cannot overflow
	}
}

// seal appends the vector and the encrypted plaintext.
func (s *siv) seal(dst, plain []byte) []byte {
	scratch := s.scratch.Get().(*sivScratch)
	defer s.scratch.Put(scratch)
	var room [64]byte
	v, _ := s.vector(scratch, plain, room[:0])
	dst = append(append(dst, v[:]...), plain...)
	s.xor(scratch, v, dst[len(dst)-len(plain):])
	return dst
}

// open decrypts the output of seal in place, and reports whether it is authentic.
func (s *siv) open(sealed []byte) ([]byte, bool) {
	if len(sealed) < blockBytes {
		return nil, false
	}
	scratch := s.scratch.Get().(*sivScratch)
	defer s.scratch.Put(scratch)
	v, plain := block(sealed), sealed[blockBytes:]
	s.xor(scratch, v, plain)
	var room [64]byte
	again, _ := s.vector(scratch, plain, room[:0])
	if subtle.ConstantTimeCompare(v[:], again[:]) != 1 {
		return nil, false
	}
	return plain, true
}
