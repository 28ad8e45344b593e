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
	for _, size := range []int{0, 1, 100_000, maxHeldBytes} {
		e, body := holdingEdge(room, io.Discard), bytes.Repeat([]byte("abcdefg"), size/7+1)[:size]
		resp := streamOverHTTP10(e, body, func() {
			if counted := room - e.responses.room.left(); counted != size {
				t.Errorf("%d bytes: %d count against the limit", size, counted)
			}
		})
		if !bytes.Equal(resp.Body.Bytes(), body) || resp.Result().Header.Get("Content-Length") != strconv.Itoa(size) {
			t.Errorf("%d bytes: got %d with %v", size, resp.Body.Len(), resp.Result().Header)
		}
		resp = streamOverHTTP10(e, body, func() { panic(http.ErrAbortHandler) })
		if resp.Code != http.StatusBadGateway || resp.Header().Get("Content-Encoding") != "" || e.responses.room.left() != room {
			t.Errorf("%d bytes, aborted: got %d %v, and %d bytes are free", size, resp.Code, resp.Header(), e.responses.room.left())
		}
	}
}

func TestHTTP10RejectsAResponseThatIsTooLargeToHold(t *testing.T) {
	const room = 64 << 20
	for name, end := range map[string]func(){"returns": func() {}, "aborts": func() { panic(http.ErrAbortHandler) }} {
		var log strings.Builder
		e := holdingEdge(room, &log)
		resp := streamOverHTTP10(e, make([]byte, 2*maxHeldBytes), end)
		if resp.Code != http.StatusHTTPVersionNotSupported || strings.TrimSpace(resp.Body.String()) != errTooLargeToHold.Error() {
			t.Errorf("the handler %s: got %d with %d bytes", name, resp.Code, resp.Body.Len())
		}
		if !strings.Contains(log.String(), "HTTP/1.1") || e.responses.room.left() != room {
			t.Errorf("the handler %s: %d bytes are free, and the log has %q", name, e.responses.room.left(), log.String())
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
