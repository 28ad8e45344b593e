package fhir

import (
	"math/bits"
	"unicode/utf8"
)

// AppendJSON appends v as compact JSON to dst. It keeps the text of numbers, and escapes only the characters that JSON
// requires, so non-ASCII names stay readable.
func (v *Value) AppendJSON(dst []byte) []byte {
	switch v.Kind {
	case KindNull:
		return append(dst, "null"...)
	case KindString:
		return AppendString(dst, v.Text)
	case KindArray:
		dst = append(dst, '[')
		for i, item := range v.Items {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = item.AppendJSON(dst)
		}
		return append(dst, ']')
	case KindObject:
		dst = append(dst, '{')
		for i, p := range v.Properties {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = AppendString(dst, p.Name)
			dst = append(dst, ':')
			dst = p.Value.AppendJSON(dst)
		}
		return append(dst, '}')
	}
	return append(dst, v.Text...)
}

// JSON returns v's compact JSON.
func (v *Value) JSON() []byte { return v.AppendJSON(make([]byte, 0, v.jsonSize())) }

// jsonSize estimates the length of v's JSON, assuming no escapes.
func (v *Value) jsonSize() int {
	size := len(v.Text) + 4 // quotes, brackets or null
	for _, item := range v.Items {
		size += item.jsonSize() + 1
	}
	for _, p := range v.Properties {
		size += len(p.Name) + p.Value.jsonSize() + 4
	}
	return size
}

// AppendString appends s as a JSON string. Bytes that are not UTF-8 become U+FFFD.
func AppendString(dst []byte, s string) []byte {
	const hex = "0123456789abcdef"
	dst = append(dst, '"')
	start := 0
	for i := plainPrefix(s); i < len(s); i += plainPrefix(s[i:]) {
		c := s[i]
		r, size := utf8.DecodeRuneInString(s[i:])
		if c >= utf8.RuneSelf && (r != utf8.RuneError || size > 1) {
			i += size
			continue
		}
		dst = append(dst, s[start:i]...)
		switch {
		case c >= utf8.RuneSelf:
			dst = utf8.AppendRune(dst, utf8.RuneError)
		case c == '"' || c == '\\':
			dst = append(dst, '\\', c)
		case c == '\n':
			dst = append(dst, '\\', 'n')
		case c == '\t':
			dst = append(dst, '\\', 't')
		default:
			dst = append(dst, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		}
		i += size
		start = i
	}
	return append(append(dst, s[start:]...), '"')
}

// plainPrefix returns the number of leading bytes of s that are ASCII and need no escaping in a JSON string. It tests
// eight bytes at a time, because every write scans its resource twice.
func plainPrefix(s string) int {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	i := 0
	for ; i+8 <= len(s); i += 8 {
		w := uint64(s[i]) | uint64(s[i+1])<<8 | uint64(s[i+2])<<16 | uint64(s[i+3])<<24 |
			uint64(s[i+4])<<32 | uint64(s[i+5])<<40 | uint64(s[i+6])<<48 | uint64(s[i+7])<<56
		quote, backslash := w^('"'*ones), w^('\\'*ones)
		// The lowest set bit marks the first special byte. Borrows can only cause false matches above it.
		if found := (w | (w - ' '*ones) | (quote - ones) | (backslash - ones)) & highs; found != 0 {
			return i + bits.TrailingZeros64(found)/8
		}
	}
	for i < len(s) && s[i] >= ' ' && s[i] != '"' && s[i] != '\\' && s[i] < utf8.RuneSelf {
		i++
	}
	return i
}
