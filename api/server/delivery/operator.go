package delivery

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/url"
	"strconv"
	"strings"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/api/services/events"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

// Request is the body of an operator request about events. Each route uses only some of the fields.
type Request struct {
	// ID identifies a dead letter, a subscription or a webhook.
	ID string `json:"id,omitempty"`
	// Number is the NHS number of a person.
	Number string `json:"nhsNumber,omitempty"`
	// Mailbox or Webhook is the recipient of a replay, and Since its start time.
	Mailbox string    `json:"mailbox,omitempty"`
	Webhook string    `json:"webhook,omitempty"`
	Since   time.Time `json:"since,omitzero"`
	// Cursor, if set, makes the replay paged. Pass the zero ID first, and then the cursor from each response.
	Cursor *jobapi.EventID `json:"behind,omitempty"`
	// Event is an event type, and Stage its new lifecycle stage.
	Event string           `json:"event,omitempty"`
	Stage events.Lifecycle `json:"stage,omitempty"`
	// Postcode, which may be a prefix, or Practice is assigned to the Area.
	Postcode string `json:"postcode,omitempty"`
	Practice string `json:"practice,omitempty"`
	events.Area
	// Sectors is a part of a postcode file.
	Sectors []events.Sector `json:"sectors,omitempty"`
	// ASID identifies a system, and ODS its organisation.
	ASID string `json:"asid,omitempty"`
	ODS  string `json:"ods,omitempty"`
	// Council is the code of a local authority, whose notices go to Mailbox.
	Council string `json:"council,omitempty"`
	// Criteria and URL of a webhook.
	Criteria string `json:"criteria,omitempty"`
	URL      string `json:"url,omitempty"`
	// Application owns the list in a webhook's criteria. Signals about pointers need its grant for the organisation ODS.
	Application string `json:"application,omitempty"`
	// If set, Replace is the webhook that gets a new secret, and the other settings that are not empty.
	Replace string `json:"replace,omitempty"`
}

// Response is the response to a [Request].
type Response struct {
	Letters []Letter `json:"letters,omitempty"`
	// Next is the parameter "from" for the next page of dead letters or subscriptions, or "" after the last.
	Next string `json:"next,omitempty"`
	// Replayed is the number of deliveries queued again.
	Replayed int `json:"replayed,omitempty"`
	// Cursor is the cursor for the next page of a replay, or nil after the last.
	Cursor *jobapi.EventID `json:"behind,omitempty"`
	// ID and Secret describe a new webhook.
	ID     string `json:"id,omitempty"`
	Secret string `json:"secret,omitempty"`
	// Note is an explanation or warning for the operator.
	Note string `json:"note,omitempty"`
	// Webhooks is a page of webhooks, without their secrets.
	Webhooks []Webhook `json:"webhooks,omitempty"`
	// Events belong to the requested patient. So do Subscriptions, unless they are a page of the list.
	Events        []EventSummary        `json:"events,omitempty"`
	Subscriptions []SubscriptionSummary `json:"subscriptions,omitempty"`
	// Paused reports whether webhooks are paused, as they are after a restore. For a resume request it is the previous
	// state.
	Paused bool `json:"paused,omitempty"`
}

// Webhook describes a webhook to an operator.
type Webhook struct {
	ID       string `json:"id"`
	Criteria string `json:"criteria"`
	URL      string `json:"url"`
	// Failing is when the current run of failures began, and Reason its cause. Both are empty for a healthy webhook.
	Failing time.Time `json:"failing,omitzero"`
	Reason  string    `json:"reason,omitempty"`
	// LagSeconds is the age of the oldest signal that waits.
	LagSeconds int64 `json:"lagSeconds,omitempty"`
}

// Operate returns the operator's calls about events:
//
//	GET  /admin/v1/events/dead-letters?limit=100, with from= for pages
//	GET  /admin/v1/events/subscriptions?mailbox=&from=
//	POST /admin/v1/events/unsubscribe {"id"}
//	POST /admin/v1/events/discard {"id"}
//	POST /admin/v1/events/resend {"id"}
//	POST /admin/v1/events/replay {"mailbox" or "webhook", "since", "behind" for a part}
//	POST /admin/v1/events/stage {"event", "stage"}
//	POST, PATCH /admin/v1/events/area {"postcode" or "practice", "authority", "ccg", "country"}, or {"sectors"}
//	POST /admin/v1/events/system {"asid", "ods"}, or {"council", "mailbox"}
//	POST /admin/v1/events/webhook {"criteria", "url", "application", "ods", "replace"}, or {"id"} to end one
//	POST /admin/v1/events/resume {}
//	POST /admin/v1/events/person {"nhsNumber"}
//	GET  /admin/v1/events/webhooks?behind=
func (d *Deliverer) Operate() (all []service.AdminCall) {
	for path, resp := range map[string]func(context.Context, Request) (Response, error){
		"resend": d.resend, "replay": d.replayTo, "stage": d.setStage, "system": d.setSystem, "webhook": d.setWebhook,
		"resume": d.resume, "person": d.person, "discard": d.discard, "unsubscribe": d.unsubscribe,
	} {
		const limit = 4 << 10
		all = append(all, service.AdminCall{Pattern: "POST /admin/v1/events/" + path, MaxBodyBytes: limit, Handle: func(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
			var request Request
			if err := service.DecodeOperation(body, &request); err != nil {
				return nil, err
			}
			return resp(ctx, request)
		}})
	}
	all = append(all, service.RegistrationCalls("/admin/v1/events/area", maxAreaRequestBytes, d.setArea)...)
	return append(all,
		service.AdminCall{Pattern: "GET /admin/v1/events/dead-letters", Handle: func(ctx context.Context, query url.Values, _ io.Reader) (any, error) {
			return d.deadLetters(ctx, query)
		}},
		service.AdminCall{Pattern: "GET /admin/v1/events/subscriptions", Handle: d.subscriptions},
		service.AdminCall{Pattern: "GET /admin/v1/events/webhooks", Handle: func(ctx context.Context, query url.Values, _ io.Reader) (any, error) {
			return d.webhooks(ctx, query.Get("behind"))
		}})
}

// listHooks returns a page of webhooks, and whether they are paused.
func (d *Deliverer) listHooks(ctx context.Context, behind string) (page []events.Subscription, paused bool, err error) {
	err = backend.WithView(ctx, d.Cluster, events.RegistrySubject, base.Freshness{}, func(v backend.View) (err error) {
		if page, err = events.ListHooks(v, behind); err != nil {
			return err
		}
		_, paused, err = v.Get(PauseKey())
		return err
	})
	return page, paused || d.Cluster.IsCopy(), err
}

// webhooks lists webhooks with the state of their queues.
func (d *Deliverer) webhooks(ctx context.Context, behind string) (Response, error) {
	page, paused, err := d.listHooks(ctx, behind)
	a := Response{Paused: paused}
	for _, s := range page {
		queue := events.HookSubject(s.ID)
		err = errors.Join(err, backend.WithView(ctx, d.Cluster, queue, base.Freshness{}, func(v backend.View) error {
			status, err := events.ReadHookStatus(v, queue)
			w := Webhook{ID: s.ID, Criteria: s.Criteria, URL: s.Endpoint, Failing: status.Failing, Reason: status.Reason}
			if !status.Oldest.IsZero() {
				w.LagSeconds = max(0, int64(d.Cluster.Now().Sub(status.Oldest).Seconds()))
			}
			a.Webhooks = append(a.Webhooks, w)
			return err
		}))
	}
	return a, err
}

// badOperation returns the error for an invalid operator request.
func badOperation(reason string) error { return &service.BadOperationError{Reason: reason} }

func (d *Deliverer) outbox() (backend.Outbox, error) {
	if outbox := d.Cluster.Outbox(); outbox != nil {
		return outbox, nil
	}
	return nil, d.NoOutbox
}

// deadLetters lists the first dead letters or, if the query has a cursor, a page of them all. It redacts the target of a
// relayed fact, which is an NHS number.
func (d *Deliverer) deadLetters(ctx context.Context, query url.Values) (a Response, err error) {
	limit, err := strconv.Atoi(query.Get("limit"))
	if err != nil || limit < 1 || limit > pageRecords {
		limit = pageRecords
	}
	l, err := d.outbox()
	if err != nil {
		return a, err
	}
	if query.Has("from") {
		a.Next, err = d.scanPage(ctx, record.DeadLetters, query.Get("from"), limit, func(rec record.Record) error {
			letter, err := jobapi.ReadDeadLetter(d.Cluster.Shard(rec.Key.Subject), rec)
			a.Letters = append(a.Letters, describeLetter(letter, rec))
			return err
		})
	} else {
		var first []jobapi.DeadLetter
		first, err = l.DeadLetters(ctx, limit)
		for _, letter := range first {
			a.Letters = append(a.Letters, Letter{DeadLetter: letter})
		}
	}
	for i, letter := range a.Letters {
		if letter.Kind == kindRelay {
			a.Letters[i].To = record.Subject(letter.To).Redacted()
		}
	}
	return a, err
}

func (d *Deliverer) discard(ctx context.Context, r Request) (Response, error) {
	l, err := d.outbox()
	if err != nil {
		return Response{}, err
	}
	service.AdminAudit(ctx).SetTarget(r.ID)
	return Response{}, l.Discard(ctx, r.ID)
}

func (d *Deliverer) resend(ctx context.Context, r Request) (Response, error) {
	l, err := d.outbox()
	if err != nil {
		return Response{}, err
	}
	service.AdminAudit(ctx).SetTarget(r.ID)
	return Response{}, l.Resend(ctx, r.ID)
}

// replayTo replays events to a mailbox or webhook. It rejects an unknown recipient, because an empty replay would look
// like success.
func (d *Deliverer) replayTo(ctx context.Context, r Request) (a Response, err error) {
	if (r.Mailbox == "") == (r.Webhook == "") || r.Since.IsZero() {
		return a, badOperation("a mailbox or a webhook, and a time are needed")
	}
	service.AdminAudit(ctx).SetTarget(cmp.Or(r.Mailbox, r.Webhook))
	to, there := d.Post.Subject(r.Mailbox), false
	if r.Webhook == "" {
		var ods string
		ods, err = d.Post.Owner(ctx, backend.ViewFunc(d.Cluster, base.Freshness{}), r.Mailbox)
		there = ods != ""
	} else {
		to = events.HookSubject(r.Webhook)
		err = backend.WithView(ctx, d.Cluster, events.RegistrySubject, base.Freshness{}, func(v backend.View) (err error) {
			_, there, err = events.FindHook(v, r.Webhook)
			return err
		})
	}
	if err != nil {
		return a, err
	}
	if !there {
		return a, badOperation("there is no such mailbox or webhook")
	}
	l, err := d.outbox()
	if err != nil {
		return a, err
	}
	if kept := d.Cluster.Now().Add(-jobapi.DefaultKeep); r.Since.Before(kept) {
		a.Note = "events are kept for a week, so those before " + kept.UTC().Format(time.RFC3339) + " may be missing"
	}
	if r.Webhook != "" {
		if _, err := d.wake(ctx, r.Webhook, false); err != nil {
			return a, err
		}
	}
	if r.Cursor != nil {
		a.Replayed, a.Cursor, err = l.ReplayPart(ctx, to, r.Since, *r.Cursor)
		return a, err
	}
	a.Replayed, err = l.Replay(ctx, to, r.Since)
	return a, err
}

// update runs an operator's transaction. What it takes from a subscriber outlives a restore.
func (d *Deliverer) update(ctx context.Context, subject record.Subject, rule txn.Func) (Response, error) {
	return Response{}, backend.UpdateProtected(ctx, d.Cluster, subject, service.Protected(events.RecordTypes()...), rule)
}

func (d *Deliverer) setStage(ctx context.Context, r Request) (Response, error) {
	service.AdminAudit(ctx).SetTarget(r.Event, string(r.Stage))
	if err := events.CheckStage(r.Event, r.Stage); err != nil {
		return Response{}, badOperation(err.Error())
	}
	a, err := d.update(ctx, events.RegistrySubject, func(tx *txn.Tx) error { return events.SetStage(tx, r.Event, r.Stage) })
	return a, toOperatorError(err)
}

func (d *Deliverer) setSystem(ctx context.Context, r Request) (Response, error) {
	switch {
	case events.IsASID(r.ASID) && r.ODS != "":
		service.AdminAudit(ctx).SetTarget(r.ASID, "for", r.ODS)
		return d.update(ctx, events.SystemKey(r.ASID).Subject, func(tx *txn.Tx) error { return events.SetSystem(tx, r.ASID, r.ODS) })
	case r.Council != "" && r.Mailbox != "":
		service.AdminAudit(ctx).SetTarget(r.Council, "to", r.Mailbox)
		return d.update(ctx, events.AuthoritySubject, func(tx *txn.Tx) error { return events.SetAuthority(tx, r.Council, r.Mailbox) })
	}
	return Response{}, badOperation("an ASID of 12 digits and an organisation, or a local authority and a mailbox are needed")
}

// setWebhook deletes the webhook r.ID, changes r.Replace, or creates one. Only this response contains the new secret.
func (d *Deliverer) setWebhook(ctx context.Context, r Request) (a Response, err error) {
	if r.ID != "" {
		return d.endWebhook(ctx, r.ID)
	}
	keeps := func(field string) bool { return r.Replace != "" && field == "" }
	if !keeps(r.URL) && !isHookURL(r.URL) {
		return a, badOperation("the URL of a webhook must begin with http:// or https://, and have no user name")
	}
	if !keeps(r.Criteria) {
		if _, err := events.ParseFilter(r.Criteria); err != nil {
			return a, badOperation(err.Error())
		}
		a.Note = events.SignalWarning(r.Criteria)
	}
	store := events.ReplaceHook
	a.ID = r.Replace
	if r.Replace == "" {
		store = events.NewHook
		if a.ID, err = events.NewOrganisationID(d.Random); err != nil {
			return a, err
		}
	}
	service.AdminAudit(ctx).SetTarget(a.ID) // the URL may contain a secret
	var key []byte
	key, a.Secret = events.NewSecret()
	now := d.Cluster.Now()
	_, err = d.update(ctx, events.RegistrySubject, func(tx *txn.Tx) error {
		return store(tx, a.ID, events.HookSettings{
			Criteria: r.Criteria, URL: r.URL, Secret: key, Application: r.Application, Organisation: r.ODS,
		}, now)
	})
	if err != nil {
		return a, toOperatorError(err)
	}
	if r.Replace != "" {
		_, _ = d.wake(ctx, a.ID, false) // a failure only delays the next attempt, and must not hide the secret
	}
	return a, nil
}

func isHookURL(text string) bool {
	to, err := url.Parse(text)
	if err != nil {
		return false
	}
	isHTTP := to.Scheme == "https" || to.Scheme == "http"
	return isHTTP && to.Host != "" && to.User == nil
}

// endWebhook deletes a webhook. Its next attempt withholds the signals that wait.
func (d *Deliverer) endWebhook(ctx context.Context, id string) (Response, error) {
	service.AdminAudit(ctx).SetTarget(id, "ends")
	a, err := d.update(ctx, events.RegistrySubject, func(tx *txn.Tx) error { return events.DeleteHook(tx, id) })
	if err != nil {
		return a, err
	}
	status, _ := d.wake(ctx, id, false) // a failure only delays that attempt
	if !status.Oldest.IsZero() {
		a.Note = "the signals that have waited since " + status.Oldest.UTC().Format(time.RFC3339) + " are discarded"
	}
	return a, nil
}

// toOperatorError converts a subscription error to an operator error.
func toOperatorError(err error) error {
	var refusal *events.SignalError
	if errors.As(err, &refusal) {
		if refusal.Status == 403 {
			return badOperation(refusal.Detail)
		}
		return badOperation(strings.TrimPrefix(refusal.Reason(), "Please provide a valid criteria: "))
	}
	return err
}
