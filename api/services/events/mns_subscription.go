package events

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// endpointForm matches the endpoints that clients may use: a mailbox or an SQS queue.
var endpointForm = regexp.MustCompile(`^(mesh://[\w]*\?workflow_id=[\w_.-]+|arn:aws:sqs:eu-west-2:\d{0,12}:[\w_.-]*)$`)

// SubscribeScope is the scope for managing signal subscriptions.
const SubscribeScope = "mns:subscribe"

// MaySubscribe checks that a caller may manage signal subscriptions.
func MaySubscribe(caller access.Caller) error {
	if accessPolicy.Rule("ListSignals").Allows(caller) {
		return nil
	}
	return notOwner()
}

// SignalRequest is a validated request for a signal subscription.
type SignalRequest struct {
	resource *fhir.Value
	filter   Filter
	// organisation is set only for signals about pointers.
	organisation string
}

// ParseSignalRequest parses the body of POST (create) or PUT /subscriptions. The error lists all invalid fields.
func ParseSignalRequest(body []byte, create bool) (SignalRequest, error) {
	v, err := parseJSON(body)
	if err != nil {
		return SignalRequest{}, err
	}
	q := SignalRequest{resource: v}
	var f faults
	f.check(v.Get("resourceType").Str() == "Subscription", "resourceType", "Please provide the correct resource type for this endpoint")
	status := v.Get("status").Str()
	wasRead := status == "active" || status == "error"
	f.check(status == "requested" || wasRead && !create, "status", "Please provide a valid status")
	f.check(isString(v.Get("reason")), "reason", "Please provide a valid reason")
	if q.filter, err = ParseFilter(v.Get("criteria").Str()); err != nil {
		f.add("criteria", "Please provide a valid criteria")
		f.explain(err.Error())
	}
	checkSignalChannel(&f, v.Get("channel"))
	f.check(v.Get("end") == nil || isString(v.Get("end")), "end", "Please provide a valid end")
	for _, holder := range [...]*fhir.Value{v, v.Get("channel")} {
		h := holder.Get("hydration")
		if h == nil {
			continue
		}
		enabled, headers := h.Get("enabled"), h.Get("headers")
		right := h.Kind == fhir.KindObject && (enabled == nil || enabled.Kind == fhir.KindBool) &&
			(headers == nil || headers.Kind == fhir.KindObject || headers.Kind == fhir.KindArray)
		f.check(right, "hydration", "Please provide a valid hydration")
	}
	return q, f.err()
}

// parseJSON parses a request body of the signal service.
func parseJSON(body []byte) (*fhir.Value, error) {
	if len(body) > MaxSubscriptionBytes {
		return nil, tooLarge("64 KiB")
	}
	v, err := fhir.ParseJSON(body)
	if err != nil || v.Kind != fhir.KindObject {
		f := faults{}
		message := "Please provide a valid body"
		if limit := fhir.ExceededLimit(err); limit != 0 {
			message += ": it has " + limit.String()
		}
		f.add("body", message)
		return nil, f.err()
	}
	return v, nil
}

func checkSignalChannel(f *faults, c *fhir.Value) {
	if c == nil || c.Kind != fhir.KindObject {
		f.add("channel", "Please provide a valid channel")
		return
	}
	f.check(c.Get("type").Str() == "message", "channel.type", "Please provide a valid channel type")
	endpoint := c.Get("endpoint").Str()
	f.check(len(endpoint) <= maxCriteriaBytes && endpointForm.MatchString(endpoint), "channel.endpoint", "Please provide a valid endpoint")
	if len(endpoint) > maxCriteriaBytes {
		f.explain(fmt.Sprintf("the endpoint is longer than the limit of %d bytes", maxCriteriaBytes))
	}
	payload := c.Get("payload").Str()
	f.check(payload == payloadEvent || payload == payloadBundle, "channel.payload", "Please provide a valid payload")
}

// The content types in which signals are delivered.
const (
	payloadEvent  = contentTypeJSON
	payloadBundle = "application/fhir+json"
)

func isString(v *fhir.Value) bool { return v != nil && v.Kind == fhir.KindString }

// subscription returns the stored form of the request.
func (q SignalRequest) subscription(id, owner string, created int64) Subscription {
	v, channel := q.resource.Clone(), q.resource.Get("channel")
	validate.DropActiveNarratives(v)
	v.Set("status", fhir.NewString("active"))
	v.Delete("id")
	v.Delete("resourceType")
	v.SetFirst("id", fhir.NewString(id))
	v.SetFirst("resourceType", fhir.NewString("Subscription"))
	return Subscription{ID: id, Service: Signals, Owner: owner, Organisation: q.organisation, Created: created,
		Criteria: v.Get("criteria").Str(), Endpoint: channel.Get("endpoint").Str(),
		Payload: channel.Get("payload").Str(), Resource: v.JSON()}
}

// queueKey returns the key that limits a queue to one subscription per event type. It reports false for a mailbox.
func (q SignalRequest) queueKey() (record.Key, bool) {
	return queueKey(q.resource.Get("channel").Get("endpoint").Str(), q.filter.Type)
}

func queueKey(endpoint, eventType string) (record.Key, bool) {
	sum := sha256.Sum256([]byte(endpoint + "\x00" + eventType))
	return record.Key{Subject: RegistrySubject, Table: record.SubscriptionQueues, Rest: hex.EncodeToString(sum[:16])},
		strings.HasPrefix(endpoint, "arn:")
}

// CheckEndpoint returns an error if nothing can be sent to the subscription's endpoint.
func (q SignalRequest) CheckEndpoint() error {
	if _, isQueue := q.queueKey(); !isQueue {
		return nil
	}
	err := NewSignalError(400, "SQS endpoints are not supported")
	err.Detail = "nothing is sent to an SQS queue: use a mesh:// endpoint, or ask an operator for a webhook"
	return err
}

// IsForQueue reports whether a subscription's endpoint is an SQS queue, to which nothing is sent.
func (s Subscription) IsForQueue() bool { return strings.HasPrefix(s.Endpoint, "arn:") }

// takeQueue reserves the queue for a subscription, or returns a 409 error.
func (q SignalRequest) takeQueue(tx *txn.Tx, id string) error {
	key, ok := q.queueKey()
	if !ok {
		return nil
	}
	rec, found, err := tx.Get(key)
	switch {
	case err != nil:
		return err
	case found && string(rec.Body) != id:
		return NewSignalError(409, "A matching SQS subscription already exists with id: "+string(rec.Body))
	}
	tx.Put(record.Write{Key: key, Body: []byte(id)})
	return nil
}

// leaveQueue frees the queue of a subscription that is changed or deleted.
func (h storedSubscription) leaveQueue(tx *txn.Tx) {
	f, _ := ParseFilter(h.Criteria)
	if key, ok := queueKey(h.Endpoint, f.Type); ok {
		tx.Delete(key)
	}
}

// Mailbox returns the mailbox of the request's endpoint, or "" for a queue.
func (q SignalRequest) Mailbox() string {
	mailbox, _ := meshEndpoint(q.resource.Get("channel").Get("endpoint").Str())
	return mailbox
}

// Warn adds a warning to the response for each part of the request that cannot work as the client expects.
func (q SignalRequest) Warn(resp fhir.Response) fhir.Response {
	var warnings []string
	if attributes := q.filter.unmatchable(); attributes != nil {
		warnings = append(warnings, `filter-never-matches="`+strings.Join(attributes, " ")+`"`)
	}
	if _, isQueue := q.queueKey(); isQueue {
		warnings = append(warnings, `unsupported-endpoint="channel.endpoint"`)
	}
	var ignored []string
	if asksForHydration(q.resource) {
		ignored = append(ignored, "hydration")
	}
	if asksForHydration(q.resource.Get("channel")) {
		ignored = append(ignored, "channel.hydration")
	}
	if ignored != nil {
		warnings = append(warnings, `no-effect="`+strings.Join(ignored, " ")+`"`)
	}
	return validate.Warn(resp, strings.Join(warnings, ", "))
}

// asksForHydration reports whether a subscription or its channel asks for signals that include the changed record.
func asksForHydration(holder *fhir.Value) bool {
	enabled := holder.Get("hydration").Get("enabled")
	return enabled != nil && enabled.Text == "true"
}

// MaxIdentical limits an application's signal subscriptions with the same conditions and endpoint. Each of them gets its
// own copy of every signal.
const MaxIdentical = 200

// identicalKey returns the key of a subscription's entry in the list of those that are identical to it.
func identicalKey(s Subscription) record.Key {
	f, _ := ParseFilter(s.Criteria)
	var terms []string
	for _, t := range f.Terms {
		terms = append(terms, strings.TrimPrefix(t.Attribute, "filtering.")+"="+t.Value)
	}
	slices.Sort(terms)
	list := strings.Join(append(slices.Compact(terms), f.Type, s.Endpoint, s.Owner), "\x00")
	return record.Key{Subject: ownerSubject("identical", list), Table: record.SubscriptionOwners, Rest: s.ID}
}

// joinIdentical adds a subscription to that list, or returns a 409 error if it is full. Releases before 0.7 do not
// maintain the list, so each entry is checked.
//
// Harmless: the requests that are in flight together may exceed the limit.
func joinIdentical(tx *txn.Tx, s Subscription) error {
	key, count := identicalKey(s), 0
	for entry, err := range tx.Untracked().Scan(key.Subject, key.Table) {
		if err != nil {
			return err
		}
		other, found, err := find(tx.Untracked(), entry.Key.Rest)
		if err != nil {
			return err
		}
		if found && identicalKey(other.Subscription) == entry.Key {
			count++
		}
	}
	if count >= MaxIdentical {
		return NewSignalError(409, fmt.Sprintf("%d subscriptions already have this criteria and endpoint", count))
	}
	tx.Put(record.Write{Key: key})
	return nil
}

// SubscribeSignals handles POST /subscriptions.
func SubscribeSignals(tx *txn.Tx, q SignalRequest, id string, caller access.Caller, request record.RequestID, now time.Time) (fhir.Response, error) {
	if err := checkSignal(tx.Untracked(), q.filter.Type); err != nil {
		return fhir.Response{}, err
	}
	s := q.subscription(id, caller.Application, microseconds(now))
	if err := checkPointerSubscription(tx.Untracked(), s, q.filter); err != nil {
		return fhir.Response{}, err
	}
	create(tx, s, "")
	if err := joinIdentical(tx, s); err != nil {
		return fhir.Response{}, err
	}
	if err := q.takeQueue(tx, id); err != nil {
		return fhir.Response{}, err
	}
	if err := startTestSignals(tx, q.filter, now); err != nil {
		return fhir.Response{}, err
	}
	tx.SetOutcome(request, record.Outcome{Status: 201, Subject: tx.Subject(), Note: []byte(id)})
	return idResponse(201, id), nil
}

// idResponse returns a response with the body {"id": id}.
func idResponse(status int, id string) fhir.Response {
	return fhir.Response{Status: status, ContentType: contentTypeJSON, Body: fhir.Object("id", id).JSON()}
}

// ReplaySignals returns the response to a retry of any write in the signal service.
func ReplaySignals(o record.Outcome) fhir.Response {
	if len(o.Note) == 0 {
		return fhir.Response{Status: int(o.Status)}
	}
	return idResponse(int(o.Status), string(o.Note))
}

// ReplaceSignals handles PUT /subscriptions/{id}.
func ReplaceSignals(tx *txn.Tx, q SignalRequest, id string, caller access.Caller, request record.RequestID, now time.Time) (fhir.Response, error) {
	h, err := ownedSignals(tx, id, caller)
	if err != nil {
		return fhir.Response{}, err
	}
	if before, _ := ParseFilter(h.Criteria); before.Type != q.filter.Type { // an unknown type may be kept
		if err := checkSignal(tx.Untracked(), q.filter.Type); err != nil {
			return fhir.Response{}, err
		}
	}
	s := q.subscription(h.ID, h.Owner, h.Created)
	if err := checkPointerSubscription(tx.Untracked(), s, q.filter); err != nil {
		return fhir.Response{}, err
	}
	subscriptionTable.Put(tx, h.key, s)
	if before := identicalKey(h.Subscription); before != identicalKey(s) {
		tx.BlindDelete(before)
		if err := joinIdentical(tx, s); err != nil {
			return fhir.Response{}, err
		}
	}
	if err := h.moveQueue(tx, q); err != nil {
		return fhir.Response{}, err
	}
	if err := startTestSignals(tx, q.filter, now); err != nil {
		return fhir.Response{}, err
	}
	return changed(tx, request), nil
}

// moveQueue releases the old queue and reserves the new one, if they differ.
func (h storedSubscription) moveQueue(tx *txn.Tx, q SignalRequest) error {
	f, _ := ParseFilter(h.Criteria)
	before, _ := queueKey(h.Endpoint, f.Type)
	if after, _ := q.queueKey(); before == after {
		return nil
	}
	h.leaveQueue(tx)
	return q.takeQueue(tx, h.ID)
}

// UnsubscribeSignals handles DELETE /subscriptions/{id}.
func UnsubscribeSignals(tx *txn.Tx, id string, caller access.Caller, request record.RequestID) (fhir.Response, error) {
	h, err := ownedSignals(tx, id, caller)
	if err != nil {
		return fhir.Response{}, err
	}
	remove(tx, h)
	return changed(tx, request), nil
}

func changed(tx *txn.Tx, request record.RequestID) fhir.Response {
	tx.SetOutcome(request, record.Outcome{Status: 204, Subject: tx.Subject()})
	return fhir.Response{Status: 204}
}

// CheckSignalsID rejects a malformed subscription ID.
func CheckSignalsID(id string) error {
	if !isUUID4(id) {
		return NewSignalError(400, "Please provide a valid subscription ID in UUID4 format")
	}
	return nil
}

// ReadSignals handles GET /subscriptions/{id}. withheld reports that the caller has lost the right to signals.
// It has the status error if isSilent is true for it.
func ReadSignals(r record.Reader, id string, caller access.Caller, isSilent func(Subscription) bool) (fhir.Response, error) {
	h, err := ownedSignals(r, id, caller)
	if err != nil {
		return fhir.Response{}, err
	}
	body, err := h.shown(isSilent(h.Subscription))
	return fhir.Response{Status: 200, Body: body}, err
}

func ownedSignals(r record.Reader, id string, caller access.Caller) (storedSubscription, error) {
	if err := CheckSignalsID(id); err != nil {
		return storedSubscription{}, err
	}
	if IsExplicitID(id) { // only message subscriptions have such IDs
		return storedSubscription{}, notFound()
	}
	h, found, err := find(r, strings.ToLower(id))
	switch {
	case err != nil:
		return storedSubscription{}, err
	case !found || h.Service != Signals:
		return storedSubscription{}, notFound()
	case h.Owner != caller.Application:
		return storedSubscription{}, notOwner()
	}
	return h, nil
}
