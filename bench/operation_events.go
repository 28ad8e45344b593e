package bench

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/bench/call"
	"vertebra/bench/workloads"
	"vertebra/consensus/pacing"
)

// The operations of a subscriber that uses its mailbox with a token.
const (
	opListMailbox  = "mailbox-list"
	opCollectEvent = "event-collect"
	opEventDelay   = "event-delay"
)

// pollInterval is the pause between two listings that find no new event. It limits the precision of opEventDelay.
const pollInterval = 5 * time.Millisecond

// eventClaims holds the IDs of the events that a generator's clients are collecting. It is safe for concurrent use.
type eventClaims struct{ ids sync.Map }

// claim returns an ID from a listing of the inbox that no other client has, or "". Generators divide the IDs by a hash.
func (c *eventClaims) claim(listing []byte, own partition) string {
	for _, id := range gjson.GetBytes(listing, "messages").Array() {
		if xxhash.Sum64String(id.Str)%uint64(own.count) != uint64(own.index) {
			continue
		}
		if _, taken := c.ids.LoadOrStore(id.Str, true); !taken {
			return id.Str
		}
	}
	return ""
}

// mailbox returns the subscriber's mailbox.
func (c *LoadGenerator) mailbox() call.Mailbox {
	if p := c.settings.Profile; p != nil {
		return p.Mailbox()
	}
	return Mailbox()
}

// mailboxRequest returns a request of the application that has the scope of the subscriber's mailbox.
func (c *LoadGenerator) mailboxRequest(method, path string) call.Request {
	id := c.mailbox().ID
	return call.Request{Method: method, Path: "/messageexchange/" + id + path, Caller: call.Provider, Header: http.Header{
		"Nhsd-Access-Mode": {string(access.Application)}, "Nhsd-Scopes": {access.MailboxScopePrefix + id},
		"Accept": {"application/vnd.mesh.v2+json"},
	}}
}

func (m *loadClient) drawListMailbox(context.Context) (operation, error) {
	isListing := func(resp patientResponse) bool { return gjson.GetBytes(resp.body, "messages").IsArray() }
	return m.checkedRequest(m.load.mailboxRequest(http.MethodGet, "/inbox?max_results=10"), isListing, nil), nil
}

// drawCollectEvent downloads and acknowledges one event, which an untimed listing finds. If none is waiting, it updates
// a patient instead, which causes one.
func (m *loadClient) drawCollectEvent(ctx context.Context) (operation, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	listing, err := m.readMailbox(ctx, "/inbox")
	if err != nil {
		return failedOperation(err), nil
	}
	id := m.load.claims.claim(listing, m.load.settings.partition())
	if id == "" {
		return m.substitute(ctx, opUpdate, (*loadClient).drawUpdate)
	}
	send := func(ctx context.Context) ([]patientResponse, error) {
		defer m.load.claims.ids.Delete(id)
		resp, err := m.httpClient().send(ctx, m.load.mailboxRequest(http.MethodGet, "/inbox/"+id))
		if err == nil && resp.fault == "" {
			resp, err = m.httpClient().send(ctx, m.load.mailboxRequest(http.MethodPut, "/inbox/"+id+"/status/acknowledged"))
		}
		return []patientResponse{resp}, err
	}
	check := func(_ int, resp patientResponse) verdict {
		if resp.fault == faultOfStatus(http.StatusGone) { // another client has collected it since the listing
			return verdict{gone: true}
		}
		return verdict{fault: resp.fault}
	}
	return operation{parts: 1, send: send, check: check}, nil
}

// readMailbox returns the body of a response from the mailbox. An error status becomes a *lookupError.
func (m *loadClient) readMailbox(ctx context.Context, path string) ([]byte, error) {
	resp, err := m.httpClient().send(ctx, m.load.mailboxRequest(http.MethodGet, path))
	if err != nil {
		return nil, err
	}
	if resp.fault != "" {
		return nil, &lookupError{fault: resp.fault}
	}
	return resp.body, nil
}

// nextEvents returns a page of the events that follow the last one that this client has listed.
func (m *loadClient) nextEvents(ctx context.Context) (ids []string, err error) {
	path := "/inbox"
	if m.lastEvent != "" {
		path += "?continue_from=" + m.lastEvent
	}
	listing, err := m.readMailbox(ctx, path)
	for _, id := range gjson.GetBytes(listing, "messages").Array() {
		ids, m.lastEvent = append(ids, id.Str), id.Str
	}
	return ids, err
}

// drawEventDelay updates a patient, and waits for the event. Its latency runs from the acknowledgement of the update to
// the listing that has the event, so it includes neither the update nor the downloads that identify the event.
func (m *loadClient) drawEventDelay(ctx context.Context) (operation, error) {
	o, err := m.drawUpdateOfTheLiving(ctx)
	if err != nil {
		return o, err
	}
	if err := m.skipEvents(ctx); err != nil {
		return failedOperation(err), nil
	}
	update, delay := o.send, new(time.Duration)
	o.latency = delay
	o.send = func(ctx context.Context) ([]patientResponse, error) {
		responses, err := update(ctx)
		if err != nil {
			return responses, err
		}
		if len(responses) == 0 || responses[0].fault != "" {
			return responses, nil
		}
		acknowledged := time.Now()
		change := o.change
		change.Nth = max(change.Nth, int(responses[0].version))
		listed, err := m.awaitEvent(ctx, change)
		*delay = listed.Sub(acknowledged)
		return responses, err
	}
	return o, nil
}

// drawUpdateOfTheLiving is like drawUpdate, but avoids the deceased. They have no practice, so the subscriber gets no
// event about them.
func (m *loadClient) drawUpdateOfTheLiving(ctx context.Context) (operation, error) {
	for range maxDraws {
		place := m.ownedIndex(forUpdates)
		if p := m.load.people.person(place); isUnrestricted(p) && !isDeceased(p) {
			return m.updateOf(ctx, place, string(p.Number))
		}
	}
	return operation{}, errNoSuitablePatient
}

// skipEvents moves the client to the end of the inbox, so that it downloads no earlier event.
func (m *loadClient) skipEvents(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	const page = 500 // the default size of a listing
	for {
		ids, err := m.nextEvents(ctx)
		if err != nil {
			return err
		}
		if len(ids) < page {
			return nil
		}
	}
}

// awaitEvent polls the inbox for the event of a change, and returns the time at which a listing had it.
func (m *loadClient) awaitEvent(ctx context.Context, change workloads.Arrival) (listed time.Time, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for {
		ids, err := m.nextEvents(ctx)
		if err != nil {
			return listed, err
		}
		listed = time.Now()
		for _, id := range ids {
			event, err := m.readMailbox(ctx, "/inbox/"+id)
			if err != nil {
				return listed, err
			}
			if number, version := workloads.ParseEvent(event); number == change.Of && version == change.Nth {
				return listed, nil
			}
		}
		if len(ids) == 0 && !pacing.Sleep(ctx, pollInterval) {
			return listed, ctx.Err()
		}
	}
}

// errCollectsAwaitedEvents rejects a mix in which one client could collect the event that another waits for.
var errCollectsAwaitedEvents = errors.New(opEventDelay + " cannot be mixed with " + opCollectEvent)
