package delivery

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/api/services/events"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// Task is the timer task for record.Hooks. It sends a webhook's oldest queued signals, or transfers a large message to
// its mailbox.
func (d *Deliverer) Task(v record.Reader, key record.Key, _ time.Time) (cluster.Job, error) {
	if events.IsTransfer(key) {
		return d.transfer(v, key)
	}
	if paused, err := d.paused(context.Background()); paused || err != nil {
		return nil, cluster.ErrLater
	}
	hook, since, err := events.HookBacklog(v, key)
	if err != nil {
		return nil, err
	}
	end, ok := d.tracker.begin(hook)
	if !ok {
		return nil, cluster.ErrLater
	}
	first, err := events.NextHookBatch(v, key)
	if err != nil {
		end(hookAttempt{})
		return nil, err
	}
	if !since.IsZero() {
		d.tracker.wait.WithLabelValues(hook).Observe(d.Cluster.Now().Sub(since).Seconds())
	}
	return func(ctx context.Context) cluster.TimerFunc {
		try := d.postAll(ctx, first)
		rest, changed := end(try)
		if changed {
			d.logHealth(hook, try)
		}
		sent := events.SendResult{Accepted: try.taken, Failed: try.failed(), Reason: try.why, Delay: rest}
		return func(v record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
			return txn.Run(v, key.Subject, func(tx *txn.Tx) error { return events.RecordHookResult(tx, key, sent, now) })
		}
	}, nil
}

// hookBatchTime is how long a job sends signals before it records its progress. Together with hookTimeout, it fits in a job's
// time limit.
const hookBatchTime = 10 * time.Second

// postAll sends signals in order until one fails or hookBatchTime has passed.
func (d *Deliverer) postAll(ctx context.Context, first []events.Notice) (try hookAttempt) {
	for began := time.Now(); try.taken < len(first) && time.Since(began) < hookBatchTime; try.taken++ {
		if n := first[try.taken]; n.Hook != "" {
			d.post(ctx, n, &try)
			if try.failed() {
				return try
			}
		}
	}
	return try
}

// hiddenAge is the maximum staleness of the restriction check, which lets it avoid the leader.
const hiddenAge = time.Second

// hides reports whether a queued notice concerns a patient that has since become restricted.
func (d *Deliverer) hides(ctx context.Context, n events.Notice) (bool, error) {
	return n.ShouldWithhold(func(key record.Key) (rec record.Record, err error) {
		err = backend.WithView(ctx, d.Cluster, key.Subject, cluster.Freshness{Level: cluster.Bounded, MaxAge: hiddenAge}, func(v backend.View) (err error) {
			rec, _, err = v.Get(key)
			rec.Attributes = slices.Clone(rec.Attributes) // they outlive the view
			return err
		})
		return rec, err
	})
}

// hookTimeout is the timeout for one webhook request.
const hookTimeout = 15 * time.Second

// post sends a signal to its webhook and records the result in try. Signals for a deleted webhook are dropped, so the
// look-up is linearizable: a stale read could miss a new webhook.
func (d *Deliverer) post(ctx context.Context, n events.Notice, try *hookAttempt) {
	var hook events.Subscription
	var found bool
	err := backend.WithView(ctx, d.Cluster, events.RegistrySubject, cluster.Freshness{}, func(v backend.View) (err error) {
		hook, found, err = events.FindHook(v, n.Hook)
		return err
	})
	if err != nil || !found {
		try.inside = err != nil
		return
	}
	if to, err := url.Parse(hook.Endpoint); err == nil {
		try.host = to.Scheme + "://" + to.Host // the only part that may be logged
	}
	if hidden, err := d.hides(ctx, n); err != nil || hidden {
		try.inside = err != nil
		return
	}
	began := time.Now()
	try.why = d.send(ctx, hook, n)
	if ctx.Err() != nil {
		try.why, try.inside = "", true // the node is stopping or has lost leadership
	}
	try.slow = try.slow || time.Since(began) > hookSlow
}

// send makes the HTTP request, and returns the reason for its failure or "".
func (d *Deliverer) send(ctx context.Context, hook events.Subscription, n events.Notice) (why string) {
	ctx, cancel := context.WithTimeout(ctx, hookTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, hook.Endpoint, bytes.NewReader(n.Body))
	if err != nil {
		return "the URL is none"
	}
	request.Header.Set("Content-Type", contentTypeCloudEvent)
	for name, value := range events.SignHook(hook.Secret, n.ID, d.Cluster.Now(), n.Body) {
		request.Header.Set(name, value)
	}
	resp, err := d.client.Do(request)
	if err != nil {
		return transportFailure(err)
	}
	defer resp.Body.Close()
	_, _ = io.CopyN(io.Discard, resp.Body, 4<<10) // so that the connection can be used again
	if resp.StatusCode/100 != 2 {
		why = strings.TrimSpace(fmt.Sprintf("answered %d %s", resp.StatusCode, http.StatusText(resp.StatusCode)))
	}
	if resp.StatusCode/100 == 3 {
		why += ": redirects are not followed"
	}
	return why
}

// newHookClient returns the client for webhooks. It does not follow redirects, because the operator approved only one
// URL.
func newHookClient() *http.Client {
	return &http.Client{
		Timeout:       hookTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// transfer returns a job that copies a large message from the patient's shard to a mailbox.
func (d *Deliverer) transfer(v record.Reader, key record.Key) (cluster.Job, error) {
	n, err := events.Transfer(v, key)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) cluster.TimerFunc {
		err := d.Fetch(ctx, n)
		lost := errors.Is(err, events.ErrCorruptMessage)
		return func(v record.Reader, key record.Key, _ time.Time) (record.Mutation, error) {
			if err != nil && !lost {
				return record.Mutation{}, err
			}
			return txn.Run(v, key.Subject, func(tx *txn.Tx) error { return events.EndTransfer(tx, key, lost) })
		}
	}, nil
}

// Fetch assembles a large message and stores it in its mailbox, unless its patient has since become restricted.
func (d *Deliverer) Fetch(ctx context.Context, n events.Notice) error {
	if hidden, err := d.hides(ctx, n); err != nil || hidden {
		return err
	}
	view, err := d.Cluster.View(ctx, n.Parts.Subject(), cluster.Freshness{})
	if err != nil {
		return err
	}
	packed, err := n.Parts.Read(view)
	view.Close()
	if err != nil {
		return err
	}
	body, form, err := n.Open(packed)
	if err == nil && n.Redact {
		body, err = d.redact(ctx, fhir.Number(n.Parts.Of), body)
	}
	if err != nil {
		return err
	}
	n.ContentType = form
	return d.Send(ctx, noticeMessage(n), bytes.NewReader(body))
}

// redact applies a patient's current redaction to a resource, for the mailbox to which it is addressed.
func (d *Deliverer) redact(ctx context.Context, n fhir.Number, resource []byte) ([]byte, error) {
	view := func(ctx context.Context, subject record.Subject, look func(record.Reader) error) error {
		return backend.WithView(ctx, d.Cluster, subject, cluster.Freshness{}, func(v backend.View) error { return look(v) })
	}
	patient, err := people.Resolve(ctx, view, access.Caller{}, n, nil)
	switch {
	case errors.Is(err, people.ErrCircle):
		return people.NumberOnly().ForParty().JSON(resource)
	case err != nil:
		return nil, err
	}
	return patient.Restrictions.ForParty().JSON(resource)
}
