package delivery

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/server/backend"
	"vertebra/api/server/outbound"
	"vertebra/api/services/demographics"
	"vertebra/api/services/events"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

// lateCluster has one record, which stale reads do not see yet.
type lateCluster struct {
	backend.Cluster
	record record.Record
}

func (c lateCluster) Now() time.Time { return time.Unix(1, 0) }

func (c lateCluster) View(_ context.Context, _ record.Subject, f base.Freshness) (backend.View, error) {
	return lateView{record: c.record, here: f.Level == base.Linearizable}, nil
}

type lateView struct {
	backend.View
	record record.Record
	here   bool
}

func (v lateView) Get(record.Key) (record.Record, bool, error) { return v.record, v.here, nil }
func (v lateView) Close()                                      {}

// A signal for a new webhook is sent, not dropped as if the webhook had been deleted.
func TestHookIsNew(t *testing.T) {
	sent := 0
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { sent++ }))
	defer server.Close()
	body, err := json.Marshal(events.Subscription{Service: events.Hooks, Endpoint: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	e := &Deliverer{Cluster: lateCluster{record: record.Record{Version: 1, Body: body}}, Client: outbound.NewClient(hookTimeout)}
	if try := e.postAll(t.Context(), []events.Notice{{ID: "1", Hook: "h"}}); try.taken != 1 || sent != 1 {
		t.Errorf("%+v, sent %d times", try, sent)
	}
}

// A failed signal blocks later ones, but an undecodable one does not.
func TestHookInOrder(t *testing.T) {
	var sent []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if sent = append(sent, r.Header.Get("webhook-id")); len(sent) == 2 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer server.Close()
	body, err := json.Marshal(events.Subscription{Service: events.Hooks, Endpoint: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	e := &Deliverer{Cluster: lateCluster{record: record.Record{Version: 1, Body: body}}, Client: outbound.NewClient(hookTimeout)}
	first := []events.Notice{{}, {ID: "1", Hook: "h"}, {ID: "2", Hook: "h"}, {ID: "3", Hook: "h"}}
	for _, want := range []struct {
		taken  int
		failed bool
	}{{2, true}, {4, false}} {
		if try := e.postAll(t.Context(), first); try.taken != want.taken || try.failed() != want.failed {
			t.Errorf("%+v", try)
		}
	}
	if got := strings.Join(sent, ""); got != "12123" {
		t.Errorf("sent %s", got)
	}
}

// hidingCluster adds one restricted patient to a lateCluster.
type hidingCluster struct {
	lateCluster
	person record.Record
}

func (hidingCluster) MarkPauses() base.PauseMark { return base.PauseMark{} }

func (c hidingCluster) View(ctx context.Context, subject record.Subject, f base.Freshness) (backend.View, error) {
	if subject == c.person.Key.Subject {
		return lateView{record: c.person, here: true}, nil
	}
	return c.lateCluster.View(ctx, subject, f)
}

// A queued notice about a newly restricted patient is dropped, without blocking others.
func TestQueuedNoticesRespectNewRestrictions(t *testing.T) {
	const number = "9995000008"
	var sent []string
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { sent = append(sent, r.Header.Get("webhook-id")) }))
	defer server.Close()
	hook, err := json.Marshal(events.Subscription{Service: events.Hooks, Endpoint: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	attributes, err := demographics.Attributes([]byte(`{"meta":{"security":[{"code":"R"}]}}`), people.Status{State: people.Live})
	if err != nil {
		t.Fatal(err)
	}
	e := &Deliverer{Client: outbound.NewClient(hookTimeout), Cluster: hidingCluster{lateCluster{record: record.Record{Version: 1, Body: hook}},
		record.Record{Key: record.Key{Subject: number, Table: record.Demographics}, Version: 1, Attributes: attributes}}}
	about := []string{number}
	first := []events.Notice{{ID: "1", Hook: "h", RecheckPatients: about}, {ID: "2", Hook: "h"}}
	if try := e.postAll(t.Context(), first); try.taken != 2 || try.failed() || len(sent) != 1 || sent[0] != "2" {
		t.Errorf("%+v, sent %q", try, sent)
	}
	if err := e.Fetch(t.Context(), events.Notice{Mailbox: "M", RecheckPatients: about, Parts: &events.Parts{Of: number, ID: "gone", Count: 1}}); err != nil {
		t.Errorf("a large message: %v", err)
	}
}

// Restrictions are rechecked only for live deliveries. Abandoned ones become dead letters.
func TestWithheld(t *testing.T) {
	unread := func(record.Key) (record.Record, error) { return record.Record{}, context.DeadlineExceeded }
	about := []string{"9995000008"}
	for _, c := range []struct {
		n     events.Notice
		again bool
		want  error
	}{
		{events.Notice{}, false, nil},
		{events.Notice{RecheckPatients: about}, false, context.DeadlineExceeded},
		{events.Notice{RecheckPatients: about, FailureReason: "late"}, false, nil},
		{events.Notice{RecheckPatients: about, FailureReason: "late"}, true, context.DeadlineExceeded},
	} {
		body, err := c.n.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if gone, err := NewOutbox(nil).Rules().Withheld(jobapi.Delivery{Body: body, Resent: c.again}, unread); gone || !errors.Is(err, c.want) {
			t.Errorf("%+v: %v, %v", c, gone, err)
		}
	}
}

type emptyCluster struct{ backend.Cluster }

func (emptyCluster) View(context.Context, record.Subject, base.Freshness) (backend.View, error) {
	return lateView{}, nil
}

func TestRetryAfter(t *testing.T) {
	now := time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)
	for value, want := range map[string]time.Duration{
		"": 0, "120": 2 * time.Minute, "-1": 0, "soon": 0, "99999999999999": 0,
		"Fri, 20 Nov 2026 12:05:00 GMT": 5 * time.Minute, "Fri, 20 Nov 2026 11:00:00 GMT": 0,
	} {
		if got := retryAfter(&http.Response{StatusCode: 503, Header: http.Header{"Retry-After": {value}}}, now); got != want {
			t.Errorf("%q: %v, want %v", value, got, want)
		}
	}
}

// Each letter of a queue stands for a signal's patient.
func TestProbesKeepEachPatientsOrder(t *testing.T) {
	for _, c := range []struct {
		queue     string
		status    int
		others    []int
		successor int
	}{
		{"a", 400, nil, 0},
		{"aabbca", 503, []int{2, 4}, 0},
		{"aaa", 400, nil, 1},
		{"abbaa", 400, []int{1}, 3},
		{"aaa", 503, nil, 0},
		{"aaa", 0, nil, 0},
	} {
		var batch []events.Notice
		for _, patient := range c.queue {
			batch = append(batch, events.Notice{Hook: "h", AuditPatients: []string{string(patient)}})
		}
		if others, successor := probeCandidates(batch, c.status); !slices.Equal(others, c.others) || successor != c.successor {
			t.Errorf("%+v: got %v and %d", c, others, successor)
		}
	}
}
