package edge

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/consensus/pacing"
)

const (
	// maxHeldBytes is the size of the largest response that is held to find its length.
	maxHeldBytes = 8 << 20
	// heldPieceBytes is the size at which a held response starts another piece, so that it grows without copying.
	heldPieceBytes = 32 << 10
)

// errTooLargeToHold is the error of a write beyond maxHeldBytes, and the text of the response.
var errTooLargeToHold = errors.New("HTTP/1.0 cannot show whether a response of over 8 MiB and unknown length " +
	"is complete; use HTTP/1.1, in nginx with proxy_http_version 1.1")

// withLengths gives HTTP/1.0 responses a length. That version has no chunks, so a response without a length ends when its
// connection does, and half of it looks like the whole. nginx uses it by default, and over TLS even takes a TCP reset for
// a normal end.
func (e *Edge) withLengths(next http.Handler) http.Handler {
	var warnings pacing.LogLimit
	warn := func() {
		if warnings.Allow("") {
			e.log.Warn("rejected a request whose response is too large for HTTP/1.0; make the proxy use HTTP/1.1")
		}
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoAtLeast(1, 1) || r.Method == http.MethodHead {
			next.ServeHTTP(w, r)
			return
		}
		memory := &responseMemory{in: e.responses, application: e.credentials.application(httpCarrier{r.Header, w.Header()})}
		defer memory.end()
		held := &heldResponse{ResponseWriter: w, ctx: r.Context(), memory: memory, onOverflow: warn}
		defer func() { held.finish(recover()) }()
		next.ServeHTTP(held, r)
	})
}

// heldResponse holds back a response without a length until it is complete. One that exceeds maxHeldBytes fails.
type heldResponse struct {
	http.ResponseWriter
	ctx        context.Context
	memory     *responseMemory
	onOverflow func()

	status int
	pieces [][]byte
	// sent is set once the status and the length have been passed on.
	sent bool
	// err is set once a write or a wait for memory has failed.
	err error
}

// Unwrap is for http.ResponseController.
func (h *heldResponse) Unwrap() http.ResponseWriter { return h.ResponseWriter }

// FlushError is for http.ResponseController.
func (h *heldResponse) FlushError() error {
	if !h.sent {
		return nil
	}
	return http.NewResponseController(h.ResponseWriter).Flush()
}

// WriteHeader implements http.ResponseWriter.
func (h *heldResponse) WriteHeader(status int) {
	if h.status != 0 {
		return
	}
	h.status = status
	if h.Header().Get("Content-Length") != "" {
		_ = h.send() // there is no body yet
	}
}

// Write implements http.ResponseWriter.
func (h *heldResponse) Write(p []byte) (int, error) {
	h.WriteHeader(http.StatusOK)
	size := h.memory.bytes() + len(p)
	switch {
	case h.sent, h.err != nil:
	case size > maxHeldBytes:
		h.onOverflow()
		h.err = errTooLargeToHold
	case size > largeResponseBytes:
		h.err = h.memory.await(h.ctx)
	}
	if h.err != nil {
		return 0, h.err
	}
	if h.sent {
		return h.ResponseWriter.Write(p)
	}
	h.memory.add(len(p))
	if last := len(h.pieces) - 1; last >= 0 && len(h.pieces[last])+len(p) <= heldPieceBytes {
		h.pieces[last] = append(h.pieces[last], p...)
	} else {
		h.pieces = slices.AppendSeq(h.pieces, slices.Chunk(bytes.Clone(p), heldPieceBytes))
	}
	return len(p), nil
}

// send passes on all that is held, and releases its memory.
func (h *heldResponse) send() error {
	h.memory.finish()
	defer h.memory.end()
	pieces := h.pieces
	h.sent, h.pieces = true, nil
	h.ResponseWriter.WriteHeader(cmp.Or(h.status, http.StatusOK))
	for _, piece := range pieces {
		h.extendDeadline()
		if _, err := h.ResponseWriter.Write(piece); err != nil {
			return err
		}
	}
	return nil
}

func (h *heldResponse) extendDeadline() {
	_ = http.NewResponseController(h).SetWriteDeadline(time.Now().Add(stalledTransfer)) // fails only without a connection
}

// finish ends the response after its handler has returned or panicked.
func (h *heldResponse) finish(panicked any) {
	switch {
	case h.sent && panicked == nil:
	case h.sent:
		panic(panicked) // the client notices a body that is shorter than its length
	case panicked != nil && panicked != http.ErrAbortHandler:
		panic(panicked)
	case errors.Is(h.err, errTooLargeToHold):
		h.replace(http.StatusHTTPVersionNotSupported, h.err.Error())
	case h.err != nil:
		h.replace(http.StatusServiceUnavailable, "there is no memory to hold the response; retry, or use HTTP/1.1")
	case panicked != nil:
		h.replace(http.StatusBadGateway, "the response broke off before its end")
	default:
		h.Header().Set("Content-Length", strconv.Itoa(h.memory.bytes()))
		_ = h.send() // the client may have disconnected
	}
}

// replace sends an error instead of the response. If the connection closed instead, a proxy would blame the node.
func (h *heldResponse) replace(status int, text string) {
	maps.DeleteFunc(h.Header(), func(name string, _ []string) bool {
		echoed := strings.EqualFold(name, "X-Request-ID") || strings.EqualFold(name, "X-Correlation-ID")
		return !echoed && !strings.HasPrefix(name, "Access-Control-")
	})
	h.extendDeadline()
	http.Error(h.ResponseWriter, text, status)
}
