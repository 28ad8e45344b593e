package sandbox

import (
	"net/http"
	"path"
	"sync"
)

// The kinds of fault that affect requests instead of a whole node.
const (
	kindUnavailable  = "unavailable"
	kindLoseResponse = "lose-response"
)

// RequestFaults makes the next requests to one node's services fail. The zero value has no faults pending. It is safe
// for concurrent use.
type RequestFaults struct {
	mu                sync.Mutex
	unavailable, lost int
}

// Set replaces the pending faults of one kind, for which Fault.AffectsRequests must be true.
func (f *RequestFaults) Set(fault Fault) {
	count := 1
	if fault.Count != nil {
		count = *fault.Count
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if fault.Kind == kindUnavailable {
		f.unavailable = count
	} else {
		f.lost = count
	}
}

// Clear cancels all pending faults.
func (f *RequestFaults) Clear() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unavailable, f.lost = 0, 0
}

// take consumes the fault for a request and returns its kind, or "" if there is none.
func (f *RequestFaults) take(r *http.Request) string {
	last := path.Base(r.URL.Path)
	isHealthCheck := last == "_ping" || last == "_status"
	isInProcess := r.RequestURI == "" // from the record view, with no connection to close
	if isHealthCheck || isInProcess || r.Method == http.MethodOptions {
		return ""
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.unavailable > 0:
		f.unavailable--
		return kindUnavailable
	case f.lost > 0:
		f.lost--
		return kindLoseResponse
	}
	return ""
}

// Handler applies the faults to the requests for services. unavailable must respond with status 503.
func (f *RequestFaults) Handler(services, unavailable http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch f.take(r) {
		case kindUnavailable:
			unavailable.ServeHTTP(w, r)
		case kindLoseResponse:
			services.ServeHTTP(lostResponse{w}, r)
			panic(http.ErrAbortHandler) // net/http closes the connection
		default:
			services.ServeHTTP(w, r)
		}
	})
}

// lostResponse discards a response.
type lostResponse struct{ http.ResponseWriter }

func (lostResponse) WriteHeader(int)             {}
func (lostResponse) Write(b []byte) (int, error) { return len(b), nil }
func (lostResponse) Flush()                      {}

// Unwrap lets an http.ResponseController set the connection's deadlines.
func (l lostResponse) Unwrap() http.ResponseWriter { return l.ResponseWriter }
