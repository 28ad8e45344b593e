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
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/api/server/outbound"
	"vertebra/api/services/events"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

// Task is the timer task for record.Hooks. It sends a webhook's oldest queued signals, or transfers a large message to
// its mailbox.
func (d *Deliverer) Task(v record.Reader, key record.Key, now time.Time) (jobapi.Job, error) {
	if events.IsTransfer(key) {
		return d.transfer(v, key)
	}
	paused, err := d.paused(context.Background())
	if err != nil {
		return nil, jobapi.ErrLater
	}
	if paused {
		return postponeHook, nil
	}
	status, err := events.ReadHookStatus(v, key.Subject)
	if err != nil {
		return nil, err
	}
	end, ok := d.tracker.begin(status.Hook)
	if !ok {
		return nil, jobapi.ErrLater
	}
	batch, err := events.NextHookBatch(v, key)
	if err != nil {
		end(hookAttempt{})
		return nil, err
	}
	if !status.Oldest.IsZero() {
		d.tracker.wait.WithLabelValues(status.Hook).Observe(now.Sub(status.Oldest).Seconds())
	}
	return func(ctx context.Context) jobapi.TimerFunc {
		try := d.postAll(ctx, batch)
		sent := events.SendResult{
			Accepted: try.taken, Withheld: try.withheld, Failed: try.failed(), Reason: try.why, Delay: try.retryAfter,
		}
		if try.taken == 0 && try.why != "" && try.retryAfter == 0 && status.ShouldProbe(now) {
			sent.Probe = d.probe(ctx, batch, try.status, status.Failures)
			sent.Superseded = sent.Probe > 0 && samePatient(batch[0], batch[sent.Probe])
		}
		if changed := end(try); changed {
			d.logHealth(status.Hook, try)
		}
		if try.cause != nil && !try.inside {
			d.failures.Warn(d.Log, "cannot call a webhook", try.host, try.cause)
		}
		return service.Timer(func(tx *txn.Tx, key record.Key, now time.Time) error {
			abandoned, err := events.RecordHookResult(tx, key, sent, now)
			if err != nil {
				return err
			}
			return abandon(tx, now, abandoned...)
		}).Rule
	}, nil
}

func samePatient(a, b events.Notice) bool { return a.Patient() != "" && a.Patient() == b.Patient() }

// probeCandidates returns the positions of the signals that may overtake the first, which has failed with an HTTP status
// or 0. The others are each other patient's first signal. The successor is the same patient's next signal, which is the
// last resort, because it ends the first. There is none if the receiver as a whole seems to be unavailable.
func probeCandidates(batch []events.Notice, status int) (others []int, successor int) {
	refused := status >= http.StatusBadRequest && status <= http.StatusInternalServerError
	for i := 1; i < len(batch); i++ {
		switch {
		case batch[i].Hook == "": // corrupt
		case !slices.ContainsFunc(batch[:i], func(n events.Notice) bool { return samePatient(n, batch[i]) }):
			others = append(others, i)
		case refused && successor == 0 && samePatient(batch[0], batch[i]):
			successor = i
		}
	}
	return others, successor
}

// maxProbes limits the signals of other patients that one attempt tries.
const maxProbes = 3

// probe finds out whether a receiver refuses only the first signal, which failed with an HTTP status or 0. It returns the
// position of a later signal that was accepted, or 0.
func (d *Deliverer) probe(ctx context.Context, batch []events.Notice, status, turn int) int {
	others, successor := probeCandidates(batch, status)
	// The chosen signals are spread over the batch and change with turn, because several may be refused.
	var chosen []int
	probes := min(maxProbes, len(others))
	for i := range probes {
		chosen = append(chosen, others[(turn+i*len(others)/probes)%len(others)])
	}
	if successor > 0 {
		chosen = append(chosen, successor)
	}
	for _, at := range chosen {
		var try hookAttempt
		if why := d.post(ctx, batch[at], &try); why == "" && !try.failed() {
			return at
		}
		if try.slow || try.retryAfter > 0 {
			break
		}
	}
	return 0
}

// hookBatchTime is how long a job sends signals before it records its progress. Together with hookTimeout, it fits in a job's
// time limit.
const hookBatchTime = 10 * time.Second

// postAll sends signals in order until one fails or hookBatchTime has passed.
func (d *Deliverer) postAll(ctx context.Context, first []events.Notice) (try hookAttempt) {
	for began := time.Now(); try.taken < len(first) && time.Since(began) < hookBatchTime; try.taken++ {
		if n := first[try.taken]; n.Hook != "" {
			if why := d.post(ctx, n, &try); why != "" {
				d.Withheld.count(why)
				try.withheld++
			}
			if try.failed() {
				return try
			}
		}
	}
	return try
}

// hookTimeout is the timeout for one webhook request.
const hookTimeout = 15 * time.Second

// post sends a signal to its webhook and records the result in try, or returns the reason to withhold it. The look-up
// of the webhook is linearizable, because a stale read could take a new one for deleted.
func (d *Deliverer) post(ctx context.Context, n events.Notice, try *hookAttempt) reason {
	var hook events.Subscription
	var found bool
	err := backend.WithView(ctx, d.Cluster, events.RegistrySubject, base.Freshness{}, func(v backend.View) (err error) {
		hook, found, err = events.FindHook(v, n.Hook)
		return err
	})
	if err != nil {
		try.inside = true
		return ""
	}
	if !found {
		return webhookEnded
	}
	if to, err := url.Parse(hook.Endpoint); err == nil {
		try.host = to.Scheme + "://" + to.Host // the only part that may be logged
	}
	why, err := d.reasonToWithhold(ctx, n)
	if err != nil {
		try.inside = true
		return ""
	}
	if why != "" {
		return why
	}
	began := time.Now()
	try.why = d.send(ctx, hook, n, try)
	if ctx.Err() != nil {
		try.why, try.inside = "", true // the node is stopping or has lost leadership
	}
	try.slow = try.slow || time.Since(began) > hookSlow
	return ""
}

// send makes the HTTP request, and returns the reason for its failure or "". It notes a refusal's details in try.
func (d *Deliverer) send(ctx context.Context, hook events.Subscription, n events.Notice, try *hookAttempt) (why string) {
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
	resp, err := d.Client.Do(request)
	if err != nil {
		try.cause = outbound.Cause(err)
		return transportFailure(err)
	}
	defer resp.Body.Close()
	_, _ = io.CopyN(io.Discard, resp.Body, 4<<10) // so that the connection can be used again
	if resp.StatusCode/100 != 2 {
		try.status, try.retryAfter = resp.StatusCode, retryAfter(resp, time.Now())
		why = strings.TrimSpace(fmt.Sprintf("answered %d %s", resp.StatusCode, http.StatusText(resp.StatusCode)))
	}
	if resp.StatusCode/100 == 3 {
		why += ": redirects are not followed"
	}
	return why
}

// retryAfter returns the pause that a response asks for, or 0. The status 429 always asks for one.
func retryAfter(resp *http.Response, now time.Time) (pause time.Duration) {
	if resp.StatusCode == http.StatusTooManyRequests {
		pause = time.Second
	}
	value := resp.Header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return max(pause, time.Duration(seconds)*time.Second)
	}
	if at, err := http.ParseTime(value); err == nil {
		return max(pause, at.Sub(now))
	}
	return pause
}

// transfer returns a job that copies a large message from the patient's shard to a mailbox.
func (d *Deliverer) transfer(v record.Reader, key record.Key) (jobapi.Job, error) {
	n, err := events.Transfer(v, key)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) jobapi.TimerFunc {
		err := d.Fetch(ctx, n)
		return service.Timer(func(tx *txn.Tx, key record.Key, now time.Time) error {
			tx.BlindDelete(key)
			if !errors.Is(err, events.ErrCorruptMessage) {
				return err
			}
			lost := events.Abandoned{Notice: n, Since: now.UnixMicro()}
			lost.FailureReason = "the message expired after thirty days"
			return abandon(tx, now, lost)
		}).Rule
	}, nil
}

// Fetch assembles and redacts a message, and stores it in its mailbox unless it is withheld.
func (d *Deliverer) Fetch(ctx context.Context, n events.Notice) error {
	withheld, err := d.withholds(ctx, n)
	if err != nil {
		return err
	}
	if withheld {
		return nil
	}
	body, patient := n.Body, n.Patient()
	if n.Parts != nil {
		patient = n.Parts.Of
		err := backend.WithView(ctx, d.Cluster, n.Parts.Subject(), base.Freshness{}, func(v backend.View) (err error) {
			body, err = n.Parts.Read(v)
			return err
		})
		if err != nil {
			return err
		}
		if body, n.ContentType, err = n.Open(body); err != nil {
			return err
		}
	}
	if n.Redact {
		if body, err = d.redact(ctx, fhir.Number(patient), body); err != nil {
			return err
		}
	}
	m, err := noticeMessage(n)
	if err != nil {
		return err
	}
	return d.Send(ctx, m, bytes.NewReader(body))
}

// redact applies a patient's current redaction to a resource, for the mailbox to which it is addressed.
func (d *Deliverer) redact(ctx context.Context, n fhir.Number, resource []byte) ([]byte, error) {
	view := func(ctx context.Context, subject record.Subject, look func(record.Reader) error) error {
		return backend.WithView(ctx, d.Cluster, subject, base.Freshness{}, func(v backend.View) error { return look(v) })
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
