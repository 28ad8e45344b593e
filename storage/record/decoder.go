package record

import (
	"encoding/binary"
	"math"
)

// Decoder reads integers and length-prefixed byte strings from the front of Rest. Errors are sticky: after the first
// failed read, Bad is set, Rest is empty and every method returns a zero value, so callers need check only once, at the
// end. Returned slices alias the input.
type Decoder struct {
	Rest []byte
	Bad  bool
}

// Fail marks the input as malformed. All later reads return zero values.
func (c *Decoder) Fail() { c.Bad, c.Rest = true, nil }

// Take reads the next n bytes.
func (c *Decoder) Take(n int) []byte {
	if n < 0 || n > len(c.Rest) {
		c.Fail()
		return nil
	}
	v := c.Rest[:n:n]
	c.Rest = c.Rest[n:]
	return v
}

// Byte reads one byte.
func (c *Decoder) Byte() byte {
	if len(c.Rest) == 0 {
		c.Fail()
		return 0
	}
	v := c.Rest[0]
	c.Rest = c.Rest[1:]
	return v
}

// Uint64 reads a big-endian 64-bit integer.
func (c *Decoder) Uint64() uint64 {
	if v := c.Take(8); v != nil {
		return binary.BigEndian.Uint64(v)
	}
	return 0
}

// Uvarint reads an unsigned varint.
func (c *Decoder) Uvarint() uint64 {
	v, n := binary.Uvarint(c.Rest)
	if n <= 0 {
		c.Fail()
		return 0
	}
	c.Rest = c.Rest[n:]
	return v
}

// Varint reads a signed varint.
func (c *Decoder) Varint() int64 {
	v, n := binary.Varint(c.Rest)
	if n <= 0 {
		c.Fail()
		return 0
	}
	c.Rest = c.Rest[n:]
	return v
}

// Bytes reads a byte string written by [AppendBytes].
func (c *Decoder) Bytes() []byte { return c.Take(int(min(c.Uvarint(), math.MaxInt))) }

// AppendBytes appends v to b, prefixed with its length as an unsigned varint.
func AppendBytes[T ~string | ~[]byte](b []byte, v T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(v))), v...)
}
