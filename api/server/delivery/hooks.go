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
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/api/framework/service"
	"vertebra/api/server/backend"
	"vertebra/api/services/events"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// Kind is the kind of the tasks of events: URLs may be slow, many at once, and hold up nothing else.
func (*Outbox) Kind(key record.Key) cluster.TaskKind {
	if key.Table == record.Hooks && !events.IsTransfer(key) {
		return cluster.TaskKind{Name: "webhooks", Places: hookPlaces}
	}
	return cluster.TaskKind{}
}

const (
	// followAge is how long after a change of what operators set a node may go by the old.
	followAge = time.Second
	// contentTypeCloudEvent is what signals are sent in.
	contentTypeCloudEvent = "application/cloudevents+json"
	// hookPlaces is how many URLs a shard sends to at once. Each costs some 50 KB, and nothing else while it is slow.
	hookPlaces = 256
	// hookSlow is how long a request may take of a URL that is not slow, and slowPerHost is how many requests a
	// node has at once with the slow URLs of one host. Its others do not wait for them.
	hookSlow    = 2 * time.Second
	slowPerHost = 4
	// slowFirst and slowMost are the rests after tries that were slow, although the URL took what it was sent.
	slowFirst = time.Second
	slowMost  = time.Minute
	// hookForget is for how long a webhook is left in the metrics that this node may not have heard of yet.
	hookForget = time.Minute
)

// hookBook is what a node remembers of the URLs that it sends to, and the metric of how long they let signals
// wait. It is safe for concurrent use.
type hookBook struct {
	wait *prometheus.HistogramVec
	// ended says that a webhook is no more; nil for none.
	ended func(id string) bool
	// resumed: the cluster is known not to have paused its webhooks.
	resumed atomic.Bool

	mu   sync.Mutex
	of   map[string]*hookStanding // by the webhook's id
	busy map[string]int           // requests with slow URLs, by host
}

// hookStanding is how the last try went.
type hookStanding struct {
	host  string
	slow  int    // tries in a row that were slow
	why   string // of the last failure, "" after a success
	tried time.Time
}

func newHookBook() *hookBook {
	return &hookBook{of: map[string]*hookStanding{}, busy: map[string]int{},
		wait: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "vertebra_api_webhook_wait_seconds",
			Help:    "How long the first signal that waits for a webhook has waited, whenever its URL is tried.",
			Buckets: []float64{1, 10, 60, 600, 3600, 6 * 3600, 24 * 3600, 72 * 3600}}, []string{"webhook"})}
}

// Describe implements prometheus.Collector.
func (b *hookBook) Describe(to chan<- *prometheus.Desc) { b.wait.Describe(to) }

// Collect implements prometheus.Collector. It forgets the webhooks that are no more.
func (b *hookBook) Collect(to chan<- prometheus.Metric) {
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

// begin notes that a webhook's URL is tried. It reports false when that is slow, and as many requests as there may be
// are under way to such URLs of its host. What it returns is called with how the try went.
func (b *hookBook) begin(id string) (end func(hookTry) (rest time.Duration, changed bool), ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.of[id]
	if s == nil {
		s = &hookStanding{}
		b.of[id] = s
	}
	s.tried = time.Now()
	host, slow := s.host, s.slow > 0
	if slow && b.busy[host] >= slowPerHost {
		return nil, false
	}
	if slow {
		b.busy[host]++
	}
	return func(t hookTry) (time.Duration, bool) {
		b.mu.Lock()
		defer b.mu.Unlock()
		if slow {
			if b.busy[host]--; b.busy[host] == 0 {
				delete(b.busy, host)
			}
		}
		if t.taken == 0 && t.why == "" { // nothing was asked of the URL
			return 0, false
		}
		changed := s.why != t.why
		s.host, s.why = t.host, t.why
		if !t.slow {
			s.slow = 0
			return 0, changed
		}
		s.slow++
		return min(slowFirst<<min(s.slow-1, 10), slowMost), changed
	}, true
}

// hookTry is how signals were sent to a URL.
type hookTry struct {
	taken int
	// host is the scheme, name and port of the URL: the rest of it may be a secret.
	host string
	// why is the reason of a failure, in words of our own; "" for none. inside: it was not the URL's.
	why    string
	inside bool
	slow   bool
}

func (t hookTry) failed() bool { return t.inside || t.why != "" }

// Deliverer sends what is due: signals to the URLs of webhooks, and large messages to mailboxes. It is safe for concurrent use.
type Deliverer struct {
	Cluster backend.Cluster
	// Random is where ids are drawn from.
	Random io.Reader
	Log    *slog.Logger
	Post   service.Post
	// Send puts a message into its mailbox: the same one again changes nothing.
	Send func(ctx context.Context, m service.Message, body io.Reader) error
	// NoOutbox is what operators are answered where the cluster has none, as one for tests.
	NoOutbox error
	// Writes reports whether every node supports a cluster version.
	Writes func(version int) bool

	client *http.Client
	book   *hookBook
}

// Begin makes the deliverer ready, and returns its metrics.
func (d *Deliverer) Begin() prometheus.Collector {
	d.client, d.book = newHookClient(), newHookBook()
	d.book.ended = d.hookEnded
	return d.book
}

// told logs how a URL stands, when that has changed.
func (d *Deliverer) told(id string, t hookTry) {
	if t.why == "" {
		d.Log.Info("webhook works again", "webhook", id, "host", t.host)
		return
	}
	d.Log.Warn("webhook fails, and its signals wait", "webhook", id, "host", t.host, "reason", t.why)
}

// hookEnded reports whether a webhook is no more, by what this node knows.
func (d *Deliverer) hookEnded(id string) bool {
	found := true
	err := backend.Look(context.Background(), d.Cluster, events.Register, cluster.Freshness{Level: cluster.Bounded, MaxAge: followAge}, func(v backend.View) (err error) {
		_, found, err = events.FindHook(v, id)
		return err
	})
	return err == nil && !found
}

// whyNoAnswer says why a request had no answer. Nothing of the error's own text is in it that the other side could
// have written, nor the URL.
func whyNoAnswer(err error) string {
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
		return fmt.Sprintf("no answer within %v", hookTime)
	case errors.As(err, &code):
		return code.Error()
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "the connection ended without an answer"
	case strings.Contains(err.Error(), "tls: "), strings.Contains(err.Error(), "HTTPS client"):
		return "no connection over TLS"
	}
	return "the answer is not HTTP"
}
