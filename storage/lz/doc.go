// Package lz compresses FHIR messages, given a fixed dictionary and optionally a base: an earlier version of the message.
//
// It is a byte-oriented LZ77 codec with two additions. A UUID takes 16 bytes, and base64 text is decoded and compressed
// in its turn, which reaches the certificate inside a prescription's signature. There is no entropy coding, and copies
// name absolute addresses. Similar messages therefore stay similar, and the database's block compression still finds
// what neighbouring records share.
//
// # Format
//
// Stored records use the format, so it must never change. The encoder's choices may.
//
//	block     = size operation*
//	operation = head literals operand
//
// size is the length of the output. head is 8 times the number of literal bytes, plus the kind of the operation. The
// literals are appended to the output first. Numbers are unsigned varints unless stated otherwise.
//
//	kind  operand         appends
//	0                     nothing; this ends the block
//	1     length address  a copy from the address
//	2     length          a copy from where the previous copy ended, or from 0
//	3     length          the same, after skipping as many bytes as the output has gained since
//	4     16 bytes        a UUID in lower case
//	5     16 bytes        a UUID in upper case
//	6     block           the base64 form of a block that has no base; blocks nest at most twice
//
// An address is an offset in the concatenation of the dictionary, the base and the output. It is little-endian, and has
// two bytes while that concatenation has at most 65,536, and then three. A copy stays within one of the three parts. It
// may overlap the bytes that it appends.
package lz
