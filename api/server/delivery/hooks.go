package delivery

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/api/framework/service"
	"vertebra/api/server/backend"
	"vertebra/api/server/outbound"
	"vertebra/api/services/events"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

// Kind classifies a task. Webhooks get their own pool, so that slow endpoints cannot delay other tasks.
func (*Outbox) Kind(key record.Key) jobapi.TaskKind {
	if key.Table == record.Hooks && !events.IsTransfer(key) {
		return jobapi.TaskKind{Name: jobapi.WebhookWork, MaxConcurrent: hookConcurrency}
	}
	return jobapi.TaskKind{}
}

const (
	// followAge is the maximum staleness of operator settings.
	followAge = time.Second
	// contentTypeCloudEvent is the media type of webhook requests.
	contentTypeCloudEvent = "application/cloudevents+json"
	// hookConcurrency limits a shard's concurrent webhook requests. A waiting request costs about 50 KB.
	hookConcurrency = 256
	// hookSlow is the response time above which a webhook counts as slow. slowPerHost limits a node's concurrent
	// requests to one host's slow webhooks, without affecting its fast ones.
	hookSlow    = 2 * time.Second
	slowPerHost = 4
	// turnTimeout is how long a slow webhook keeps its place without asking again, as when another node takes it over.
	turnTimeout = 5 * time.Second
	// hookForget is the idle time before a webhook can be dropped from the metrics. It prevents a lagging node from
	// treating a new webhook as deleted.
	hookForget = time.Minute
)

// hookTracker tracks the health and delivery delay of the webhooks that a node calls. It is safe for concurrent use.
type hookTracker struct {
	wait *prometheus.HistogramVec
	// If set, ended reports whether a webhook has been deleted.
	ended func(id string) bool
	// resumed is set once webhooks are known not to be paused.
	resumed atomic.Bool

	mu    sync.Mutex
	of    map[string]*hookState // by the webhook's id
	hosts map[string]*slowHost
}

// hookState is a webhook's state after its last attempt.
type hookState struct {
	host  string
	slow  bool
	why   string // reason for the last failure, or "" after a success
	tried time.Time
}

func newHookTracker() *hookTracker {
	return &hookTracker{of: map[string]*hookState{}, hosts: map[string]*slowHost{},
		wait: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "vertebra_api_webhook_wait_seconds",
			Help:    "Age of a webhook's oldest queued signal, observed at each delivery attempt.",
			Buckets: []float64{1, 10, 60, 600, 3600, 6 * 3600, 24 * 3600, 72 * 3600}}, []string{"webhook"})}
}

// Describe implements prometheus.Collector.
func (b *hookTracker) Describe(to chan<- *prometheus.Desc) { b.wait.Describe(to) }

// Collect implements prometheus.Collector. It also drops deleted webhooks.
func (b *hookTracker) Collect(to chan<- prometheus.Metric) {
	b.mu.Lock()
	var old []string
	for id, s := range b.of {
		if time.Since(s.tried) > hookForget {
			old = append(old, id)
		}
	}
	b.mu.Unlock()
	for _, id := range old {
		if b.ended != nil && b.ended(id) {
			b.mu.Lock()
			delete(b.of, id)
			b.mu.Unlock()
			b.wait.DeleteLabelValues(id)
		}
	}
	b.wait.Collect(to)
}

// begin starts an attempt, or returns false if the webhook is slow and must wait for its turn at its host. The caller
// must pass the result to end, which reports whether the failure reason changed.
func (b *hookTracker) begin(id string) (end func(hookAttempt) (changed bool), ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.of[id]
	if s == nil {
		s = &hookState{}
		b.of[id] = s
	}
	s.tried = time.Now()
	name, slow := s.host, s.slow
	if slow && b.hosts[name] == nil {
		b.hosts[name] = &slowHost{}
	}
	host := b.hosts[name]
	if slow && !host.admit(s) {
		return nil, false
	}
	return func(t hookAttempt) bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		if slow {
			host.busy--
			if host.busy == 0 && len(host.waiting) == 0 {
				delete(b.hosts, name)
			}
		}
		if t.taken == t.withheld && t.why == "" { // no request was sent
			return false
		}
		changed := s.why != t.why
		s.host, s.why, s.slow = t.host, t.why, t.slow
		return changed
	}, true
}

// slowHost gives a host's slow webhooks their attempts in turn, so that those with a long queue cannot starve the others.
type slowHost struct {
	busy    int
	waiting []*hookState
}

// admit starts a webhook's attempt if it is its turn, and otherwise keeps its place.
func (h *slowHost) admit(s *hookState) bool {
	for len(h.waiting) > 0 && time.Since(h.waiting[0].tried) > turnTimeout {
		h.waiting = h.waiting[1:]
	}
	place := slices.Index(h.waiting, s)
	if place < 0 {
		place = len(h.waiting)
		h.waiting = append(h.waiting, s)
	}
	if h.busy+place >= slowPerHost {
		return false
	}
	h.waiting = slices.Delete(h.waiting, place, place+1)
	h.busy++
	return true
}

// hookAttempt is the result of an attempt to deliver signals to a webhook.
type hookAttempt struct {
	// taken counts the finished signals, of which withheld were not sent.
	taken, withheld int
	// status is that of a refusal, and retryAfter the pause that it asked for.
	status     int
	retryAfter time.Duration
	// host is the URL's scheme, host and port. The rest may be secret.
	host string
	// why is the reason for the endpoint's failure, safe to log, or "". inside is set if the failure was on this side.
	why    string
	inside bool
	slow   bool
	// cause is the underlying error if there was no response.
	cause error
}

func (t hookAttempt) failed() bool { return t.inside || t.why != "" }

// Deliverer sends signals to webhooks and transfers large messages to mailboxes. It is safe for concurrent use.
type Deliverer struct {
	Cluster backend.Cluster
	// Random is the source of IDs.
	Random io.Reader
	Log    *slog.Logger
	Post   service.Mailboxes
	// Send stores a message in its mailbox. It must be idempotent.
	Send func(ctx context.Context, m service.Message, body io.Reader) error
	// NoOutbox is the error for operators if the cluster has no outbox, as in tests.
	NoOutbox error
	// If set, Withheld is the counter of the node's Outbox.
	Withheld WithheldCounter
	// Client calls the webhooks. Init sets it.
	Client *http.Client

	tracker  *hookTracker
	failures outbound.Failures
}

// Init initialises d and returns its metrics.
func (d *Deliverer) Init() []prometheus.Collector {
	d.Client, d.tracker = outbound.NewClient(hookTimeout), newHookTracker()
	d.tracker.ended = d.hookEnded
	if d.Withheld.byReason == nil {
		d.Withheld = newWithheldCounter()
	}
	return []prometheus.Collector{d.tracker, d.Withheld.byReason}
}

// logHealth logs a change in a webhook's health.
func (d *Deliverer) logHealth(id string, t hookAttempt) {
	if t.why == "" {
		d.Log.Info("webhook has recovered", "webhook", id, "host", t.host)
		return
	}
	d.Log.Warn("webhook delivery failed; signals are queued and will be retried", "webhook", id, "host", t.host, "reason", t.why)
}

// hookEnded reports whether a slightly stale read shows the webhook as deleted.
func (d *Deliverer) hookEnded(id string) bool {
	found := true
	err := backend.WithView(context.Background(), d.Cluster, events.RegistrySubject, base.Recent(followAge), func(v backend.View) (err error) {
		_, found, err = events.FindHook(v, id)
		return err
	})
	return err == nil && !found
}

// transportFailure describes a transport error without including the URL or text from the remote server.
func transportFailure(err error) string {
	var (
		name        *net.DNSError
		authority   x509.UnknownAuthorityError
		host        x509.HostnameError
		certificate x509.CertificateInvalidError
		roots       x509.SystemRootsError
		timeout     net.Error
		code        syscall.Errno
	)
	switch {
	case errors.As(err, &name) && name.IsNotFound:
		return "name not found"
	case errors.As(err, &name):
		return "the name could not be looked up"
	case errors.As(err, &authority):
		return authority.Error()
	case errors.As(err, &certificate):
		return certificate.Error()
	case errors.As(err, &host):
		return "x509: the certificate is for another name"
	case errors.As(err, &roots):
		return "x509: this machine has no certificate authorities"
	case errors.As(err, &timeout) && timeout.Timeout():
		return fmt.Sprintf("no answer within %v", hookTimeout)
	case errors.As(err, &code):
		return code.Error()
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "the connection ended without an answer"
	case strings.Contains(err.Error(), "tls: "), strings.Contains(err.Error(), "HTTPS client"):
		return "no connection over TLS"
	}
	return "the answer is not HTTP"
}
