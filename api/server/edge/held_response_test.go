package edge

import (
	"bytes"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

func holdingEdge(room int, log io.Writer) *Edge {
	limits := Limits{TotalResponseBytes: room + maxHeldBytes, ResponseBytes: maxHeldBytes}.WithDefaults()
	return &Edge{
		log: slog.New(slog.NewTextHandler(log, nil)), credentials: newCredentialCache(),
		responses: newResponseBudget(limits, prometheus.NewGauge(prometheus.GaugeOpts{Name: "bytes"})),
	}
}

// streamOverHTTP10 returns the response of a handler that streams body, and then calls end.
func streamOverHTTP10(e *Edge, body []byte, end func()) *httptest.ResponseRecorder {
	resp, req := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil)
	req.ProtoMinor = 0
	e.Server(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		for piece := range slices.Chunk(body, 9000) {
			_, _ = w.Write(piece)
			_ = http.NewResponseController(w).Flush()
		}
		end()
	})).Handler.ServeHTTP(resp, req)
	return resp
}

func TestHTTP10ResponseHasALengthOrFails(t *testing.T) {
	const room = 64 << 20
	for _, size := range []int{0, 1, 100_000, maxHeldBytes, maxHeldBytes + 1} {
		var log strings.Builder
		e, body := holdingEdge(room, &log), bytes.Repeat([]byte("abcdefg"), size/7+1)[:size]
		held, length := size, strconv.Itoa(size)
		if size > maxHeldBytes {
			held, length = 0, ""
		}
		resp := streamOverHTTP10(e, body, func() {
			if counted := room - e.responses.room.left(); counted != held {
				t.Errorf("%d bytes: %d count against the limit", size, counted)
			}
		})
		if !bytes.Equal(resp.Body.Bytes(), body) || resp.Result().Header.Get("Content-Length") != length {
			t.Errorf("%d bytes: got %d with %v", size, resp.Body.Len(), resp.Result().Header)
		}
		if strings.Contains(log.String(), "HTTP/1.1") != (size > maxHeldBytes) {
			t.Errorf("%d bytes: the log has %q", size, log.String())
		}
		resp = streamOverHTTP10(e, body[:held], func() { panic(http.ErrAbortHandler) })
		if resp.Code != http.StatusBadGateway || resp.Header().Get("Content-Encoding") != "" || e.responses.room.left() != room {
			t.Errorf("%d bytes, aborted: got %d %v, and %d bytes are free", size, resp.Code, resp.Header(), e.responses.room.left())
		}
	}
}

func TestHeldResponsesWaitForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const room = 8 << 20
		e, body := holdingEdge(room, io.Discard), make([]byte, 3<<20)
		var clients sync.WaitGroup
		for range 20 {
			clients.Go(func() {
				resp := streamOverHTTP10(e, body, func() {
					time.Sleep(time.Millisecond)
					if used := room - e.responses.room.left(); used > room+maxHeldBytes {
						t.Errorf("%d bytes are held", used)
					}
				})
				if resp.Body.Len() != len(body) {
					t.Errorf("got %d with %d bytes", resp.Code, resp.Body.Len())
				}
			})
		}
		clients.Wait()
		e.responses.room.add("another", 2*room)
		if resp := streamOverHTTP10(e, body, func() {}); resp.Code != http.StatusServiceUnavailable {
			t.Errorf("without memory: got %d with %d bytes", resp.Code, resp.Body.Len())
		}
	})
}
