package unary

import (
	"encoding/binary"

	"golang.org/x/net/http2"
)

// peekFrame parses the frame at the start of b. Unlike http2.Framer, it does not consume or copy it. h is valid even if
// the payload is incomplete.
func peekFrame(b []byte) (h http2.FrameHeader, payload []byte, whole bool) {
	if len(b) < frameHeadBytes {
		return h, nil, false
	}
	h = http2.FrameHeader{
		Length: binary.BigEndian.Uint32(b) >> 8, Type: http2.FrameType(b[3]), Flags: http2.Flags(b[4]),
		StreamID: binary.BigEndian.Uint32(b[5:]) &^ (1 << 31),
	}
	if b = b[frameHeadBytes:]; len(b) < int(h.Length) {
		return h, nil, false
	}
	return h, b[:h.Length], true
}

// appendHead appends a frame header.
func appendHead(b []byte, length int, kind http2.FrameType, flags http2.Flags, id uint32) []byte {
	b = append(b, byte(length>>16), byte(length>>8), byte(length), byte(kind), byte(flags))
	return binary.BigEndian.AppendUint32(b, id)
}

// appendWord appends a frame that holds one number: RST_STREAM or WINDOW_UPDATE.
func appendWord(b []byte, kind http2.FrameType, id, word uint32) []byte {
	return binary.BigEndian.AppendUint32(appendHead(b, 4, kind, 0, id), word)
}

// appendBlock appends the frames of a header block.
func appendBlock(b []byte, id uint32, block []byte, endStream bool) []byte {
	kind, flags := http2.FrameHeaders, http2.Flags(0)
	if endStream {
		flags = http2.FlagHeadersEndStream
	}
	for len(block) > frameBytes {
		b = append(appendHead(b, frameBytes, kind, flags, id), block[:frameBytes]...)
		block, kind, flags = block[frameBytes:], http2.FrameContinuation, 0
	}
	return append(appendHead(b, len(block), kind, flags|http2.FlagHeadersEndHeaders, id), block...)
}
