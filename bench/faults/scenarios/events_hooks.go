package scenarios

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"time"

	"vertebra/bench/faults"
	"vertebra/bench/workloads"
)

// hookTimeout is how long webhook deliveries may take after the last change. Each rejection adds at least a second.
const hookTimeout = 4 * time.Minute

// hookBench is a webhook receiver that rejects requests at random and records the rest.
type hookBench struct {
	bench  *eventBench
	server *httptest.Server

	mu   sync.Mutex
	keys map[string][]byte // by path
	last map[string]map[string]uint64
}

// handle handles one delivery, checking its signature and order.
func (h *hookBench) handle(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	h.mu.Lock()
	defer h.mu.Unlock()
	if err != nil || rand.Float64() < h.bench.run.Refusing {
		h.bench.result.Refused++
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	mac := hmac.New(sha256.New, h.keys[r.URL.Path])
	fmt.Fprintf(mac, "%s.%s.%s", r.Header.Get("webhook-id"), r.Header.Get("webhook-timestamp"), body)
	if r.Header.Get("webhook-signature") != "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)) {
		h.bench.addFinding("a webhook was not signed as it should be")
	}
	number, parsed := workloads.ParseEvent(body)
	last, version := h.last[r.URL.Path], uint64(parsed)
	h.bench.result.Hooked++
	switch before := max(last[number], 1); {
	case version <= before:
		h.bench.result.Repeated++ // delivery is at least once
	case version != before+1:
		h.bench.addFinding("a webhook received version %d after version %d", version, before)
		fallthrough
	default:
		last[number] = version
	}
}

// check waits until every webhook has received the last change of each of its patients.
func (h *hookBench) check(ctx context.Context) {
	until := time.Now().Add(hookTimeout)
	for ctx.Err() == nil {
		missing := h.missing()
		if missing == 0 {
			return
		}
		if time.Now().After(until) {
			h.bench.addFinding("%d people's last change did not reach a webhook", missing)
			return
		}
		_ = faults.Sleep(ctx, 200*time.Millisecond)
	}
}

func (h *hookBench) missing() (missing int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, p := range h.bench.people {
		for k := i % eventPractices; k < h.bench.run.Webhooks; k += eventPractices {
			if max(h.last["/"+strconv.Itoa(k)][p.number], 1) < p.version {
				missing++
			}
		}
	}
	return missing
}
