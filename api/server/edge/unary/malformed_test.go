package unary

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
)

// rawFrame returns a frame whose payload is the concatenation of parts, valid or not.
func rawFrame(kind http2.FrameType, flags http2.Flags, id uint32, parts ...string) []byte {
	payload := strings.Join(parts, "")
	return append(appendHead(nil, len(payload), kind, flags, id), payload...)
}

// literalBlock encodes pairs of names and values without using the dynamic table.
func literalBlock(pairs ...string) string {
	var b block
	for pair := range slices.Chunk(pairs, 2) {
		b = b.field(pair[0], pair[1])
	}
	return string(b.encoded)
}

// unusualFrames returns malformed and rarely used frame sequences for a stream, by name.
func unusualFrames(id uint32) map[string][]byte {
	const (
		last, padded, priority = http2.FlagHeadersEndHeaders, http2.FlagHeadersPadded, http2.FlagHeadersPriority
		end                    = http2.FlagDataEndStream
		weight                 = "\x00\x00\x00\x00\x10"
	)
	of := func(kind http2.FrameType) func(http2.Flags, ...string) []byte {
		return func(flags http2.Flags, parts ...string) []byte { return rawFrame(kind, flags, id, parts...) }
	}
	headers, more, data := of(http2.FrameHeaders), of(http2.FrameContinuation), of(http2.FrameData)
	request, message := literalBlock(requestOf("/test/Unary")...), string(framed("a"))
	invalid := literalBlock(requestOf("/test/Unary", "Upper", "x")...)
	body, ping := data(end, message), rawFrame(http2.FramePing, 0, 0, "12345678")
	call := slices.Concat(headers(last, request), body)
	large := strings.Repeat(literalBlock("a", filler(4000)), 4)
	sequences := map[string][]byte{
		"padded headers":                   slices.Concat(headers(last|padded, "\x02", request, "\x00\x00"), body),
		"headers with priority":            slices.Concat(headers(last|priority, weight, request), body),
		"headers with too much padding":    headers(last|padded, "\x05"),
		"too much padding, then data":      slices.Concat(headers(last|padded, "\xff", request), body),
		"too much padding after priority":  headers(last|padded|priority, "\x01", weight),
		"too much padding, continued":      slices.Concat(headers(padded, "\x05"), more(0), more(last, request), ping),
		"too much padding, not continued":  slices.Concat(headers(padded, "\x05"), ping),
		"too much padding, interrupted":    slices.Concat(headers(padded, "\x05"), body),
		"headers of padding only":          headers(last|padded, "\x01\x00"),
		"headers without a pad length":     headers(last | padded),
		"headers with a short priority":    headers(last|priority, "\x00\x00"),
		"headers that end the stream":      headers(last|end, request),
		"headers with undefined flags":     slices.Concat(headers(last|0xd2, request), body),
		"empty continuations":              slices.Concat(headers(0, request[:9]), more(0), more(0, request[9:]), more(last), body),
		"header block cut short":           headers(last, request[:9]),
		"header block interrupted":         slices.Concat(headers(0, request), ping),
		"header block interrupted by data": slices.Concat(headers(0, request), body),
		"continuation of another stream":   slices.Concat(headers(0, request), rawFrame(http2.FrameContinuation, last, id+2)),
		"continuation after the limit":     slices.Concat(headers(0, large), more(0, large), more(0, large), more(last, request)),
		"invalid field":                    slices.Concat(headers(last, invalid), body),
		"invalid field, continued":         slices.Concat(headers(0, invalid), more(last), body),
		"invalid field on a later stream":  slices.Concat(rawFrame(http2.FrameHeaders, last, id+100, invalid), call),
		"unknown pseudo-header":            slices.Concat(headers(last, literalBlock(":x", "y"), request), body),
		"repeated pseudo-header":           slices.Concat(headers(last, literalBlock(":path", "/"), request), body),
		"response pseudo-header":           slices.Concat(headers(last, literalBlock(":status", "200"), request), body),
		"late pseudo-header":               slices.Concat(headers(last, request, literalBlock(":protocol", "x")), body),
		"trailers":                         headers(last|end, literalBlock("a", "b")),
		"table size over the limit":        headers(last, "\x3f\xe1\xff\x03", request),
		"padded data":                      slices.Concat(headers(last, request), data(end|padded, "\x01", message, "\x00")),
		"data of padding only":             data(padded, "\x01\x00"),
		"data with too much padding":       data(end|padded, "\x01"),
		"data without a pad length":        data(padded),
		"data":                             body,
		"priority":                         of(http2.FramePriority)(0, weight),
		"reset":                            appendWord(nil, http2.FrameRSTStream, id, 0xffff),
		"window update of zero":            appendWord(nil, http2.FrameWindowUpdate, id, 0),
		"window update with reserved bit":  appendWord(nil, http2.FrameWindowUpdate, id, 1<<31|1),
		"push promise":                     of(http2.FramePushPromise)(last, "\x00\x00\x00\x02", request),
		"initial window over the limit":    of(http2.FrameSettings)(0, "\x00\x04\x80\x00\x00\x00"),
		"invalid and unknown settings":     of(http2.FrameSettings)(0, "\x00\x02\x00\x00\x00\x07", "\x00\x05\x00\x00\x00\x01", "\x00\xff\x00\x00\x00\x01"),
	}
	// Every known type and one unknown type, with payloads that have the wrong length for most of them.
	for _, kind := range []http2.FrameType{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 0x10, 0x77} {
		for _, length := range []int{0, 1, 8} {
			for _, flags := range []http2.Flags{0, 0xff} {
				name := fmt.Sprintf("%v of %d bytes with flags %#x", kind, length, byte(flags))
				sequences[name] = of(kind)(flags, strings.Repeat("\x7f", length))
			}
		}
	}
	return sequences
}

// TestMalformedFramesSameAsGRPC sends each unusual sequence to a stream in each state, once to this package's server and
// once to gRPC's. Both must reset the same streams, send the same responses, and keep or close the connection.
func TestMalformedFramesSameAsGRPC(t *testing.T) {
	t.Parallel()
	// The first call of compare has stream 1. Stream 3 is a direct call, 5 is a call that gRPC serves.
	for state, id := range map[string]uint32{"connection": 0, "closed": 1, "even": 2, "direct": 3, "forwarded": 5, "new": 7} {
		for name, frames := range unusualFrames(id) {
			bubble(t, state+"/"+name, func(t *testing.T) {
				compare(t, func(c *client) {
					c.call("wait")
					c.begin("/test/Stream", "wait")
					c.send()
					c.unsent.Write(frames)
					c.send()
					pass(2 * time.Second) // gRPC waits a second before it closes a connection
					c.nextID = 11
					c.call("after")
				})
			})
		}
	}
}

// failingSocket returns the same error from every Read.
type failingSocket struct {
	net.Conn
	err error
}

func (s failingSocket) Read([]byte) (int, error) { return 0, s.err }

func TestReadNeverReturnsAStreamError(t *testing.T) {
	t.Parallel()
	c := newConn(t.Context(), &Server{}, failingSocket{err: http2.StreamError{StreamID: 1, Code: http2.ErrCodeProtocol}})
	if _, err := c.Read(make([]byte, 1)); err == nil || errors.As(err, new(http2.StreamError)) {
		t.Errorf("Read returned %#v, want an error that ends the connection", err)
	}
}
