package events

import (
	"cmp"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// MaxSubscriptionBytes bounds the body of a subscription of either service.
const MaxSubscriptionBytes = 64 << 10

// directoryPrefix precedes the ODS code in a contact's URL.
const directoryPrefix = "https://directory.spineservices.nhs.uk/STU3/Organization/"

// Request is a validated request for a message subscription.
type Request struct {
	Criteria Criteria
	resource *fhir.Value
	owner    Subscriber
	// end is Subscription.End.
	end int64
	// If set, warning is returned with the successful response.
	warning *fhir.Issue
}

// ParseRequest parses the body of POST /Subscription.
func ParseRequest(body []byte, caller access.Caller) (Request, error) {
	if len(body) > MaxSubscriptionBytes {
		return Request{}, tooLarge("64 KiB")
	}
	v, err := parseResource(body)
	if err != nil {
		return Request{}, err
	}
	if v.Kind != fhir.KindObject {
		return Request{}, invalid("The body is not a JSON object")
	}
	if err := checkRequest(v); err != nil {
		return Request{}, err
	}
	var end int64 // 0 means no end, so the epoch is stored as 1
	if given := v.Get("end"); given != nil {
		at, err := time.Parse(time.RFC3339, given.Str())
		if err != nil {
			return Request{}, invalid("end must be a date and time with a zone")
		}
		end = cmp.Or(microseconds(at), 1)
	}
	criteria, err := ParseCriteria(v.Get("criteria").Str())
	return Request{Criteria: criteria, resource: v, owner: Subscriber{caller.Application, caller.Organisation}, end: end}, err
}

// checkRequest validates the fields other than criteria and end.
func checkRequest(v *fhir.Value) error {
	switch {
	case v.Get("resourceType").Str() != "Subscription":
		return invalid("resourceType must be Subscription")
	case v.Get("id") != nil:
		return invalid("id must not be given: the server makes it")
	case v.Get("meta").Get("versionId") != nil || v.Get("meta").Get("lastUpdated") != nil:
		return invalid("meta.versionId and meta.lastUpdated must not be given: the server makes them")
	case v.Get("status").Str() != "requested":
		return invalid("status must be requested")
	case strings.TrimSpace(v.Get("reason").Str()) == "":
		return invalid("reason must be given")
	}
	if err := checkContact(v.Get("contact")); err != nil {
		return err
	}
	c := v.Get("channel")
	switch {
	case c.Get("type").Str() != "message":
		return invalid("channel.type must be message")
	case !isCode(c.Get("endpoint").Str()):
		return invalid("channel.endpoint must be a MESH mailbox")
	}
	return nil
}

func checkContact(contacts *fhir.Value) error {
	if len(contacts.List()) != 1 {
		return invalid("contact must be given exactly once")
	}
	c := contacts.At(0)
	ods, ok := strings.CutPrefix(c.Get("value").Str(), directoryPrefix)
	switch {
	case c.Get("system").Str() != "url":
		return invalid("contact.system must be url")
	case c.Get("use").Str() != "work":
		return invalid("contact.use must be work")
	case !ok || !isCode(ods):
		return invalid("contact.value must be " + directoryPrefix + " and the ODS code of the mailbox's owner")
	}
	return nil
}

// Mailbox returns the destination of the messages.
func (q Request) Mailbox() string { return q.resource.Get("channel").Get("endpoint").Str() }

// CheckOwner checks that the contact owns the mailbox. owner is an ODS code, or "" for an unregistered mailbox. The
// contact need not be the caller, because suppliers subscribe for their customers.
func (q Request) CheckOwner(owner string) error {
	ods := strings.TrimPrefix(q.resource.Get("contact").At(0).Get("value").Str(), directoryPrefix)
	switch owner {
	case "":
		return invalid("channel.endpoint must be a registered MESH mailbox")
	case ods:
		return nil
	}
	return invalid("contact must be the organisation that owns the mailbox of channel.endpoint")
}

// NewID generates the subscription's ID.
func (q Request) NewID(random io.Reader) (string, error) {
	if q.Criteria.Explicit() {
		return newExplicitID(random, q.Criteria.subject())
	}
	return NewOrganisationID(random)
}

// Subject returns the subject of the transaction: the patient for an explicit subscription, or else the control group's.
func (q Request) Subject() record.Subject {
	if q.Criteria.Explicit() {
		return q.Criteria.subject()
	}
	return RegistrySubject
}

// Subscribe handles POST /Subscription. The response has a Location under base, and a body only for warnings.
func Subscribe(tx *txn.Tx, q Request, id, base string, request record.RequestID, stages Stages, now time.Time) (fhir.Response, error) {
	warning, err := q.allowed(stages)
	if err != nil {
		return fhir.Response{}, err
	}
	form := FormatXML
	if payload := q.resource.Get("channel").Get("payload").Str(); FormatOfContentType(payload) == FormatJSON || payload == contentTypeJSON {
		form = FormatJSON
	}
	s := Subscription{ID: id, Service: Messages, Owner: q.owner.Organisation, Application: q.owner.Application,
		Created: microseconds(now), End: q.end,
		Criteria: q.resource.Get("criteria").Str(), Endpoint: q.Mailbox(), Payload: form, Resource: q.storedResource(id, now)}
	create(tx, s, q.Criteria.subject())
	tx.SetOutcome(request, record.Outcome{Status: 201, Subject: tx.Subject(), Note: append([]byte(id), warning...)})
	return subscribed(base, id, warning), nil
}

// ReplaySubscribe returns the response to a retry of Subscribe.
func ReplaySubscribe(o record.Outcome, base string) fhir.Response {
	const idBytes = 36
	if len(o.Note) < idBytes {
		return fhir.Response{Status: 201}
	}
	return subscribed(base, string(o.Note[:idBytes]), o.Note[idBytes:])
}

func subscribed(base, id string, warning []byte) fhir.Response {
	return fhir.Response{Status: 201, Header: map[string]string{"Location": base + "/Subscription/" + id}, Body: warning}
}

// allowed rejects a subscription to an event that is no longer supported. Otherwise it returns the response body, which
// is an OperationOutcome if there are warnings and nil if there are none.
func (q Request) allowed(stages Stages) (warning []byte, err error) {
	var warnings []*fhir.Issue
	for _, event := range q.Criteria.Events {
		switch stages.Of(event) {
		case NoLongerSupported, Withdrawn:
			issue := errorCodes().Coded(400, "not-supported", "INVALID_VALUE", "Invalid value", "The event "+event+" is no longer supported")
			issue.Severity = "fatal"
			return nil, issue
		case Deprecated:
			issue := errorCodes().Coded(201, "informational", "DEPRECATED", "Deprecated", "The event "+event+" is deprecated")
			issue.Severity = "information"
			warnings = append(warnings, issue)
		}
	}
	if q.warning != nil {
		warnings = append(warnings, q.warning)
	}
	if warnings == nil {
		return nil, nil
	}
	return fhir.OutcomesJSON(warnings...), nil
}

// storedResource returns the resource to store.
func (q Request) storedResource(id string, now time.Time) []byte {
	v := q.resource.Clone()
	validate.DropActiveNarratives(v)
	v.Set("status", fhir.NewString("active"))
	meta := fhir.Object("versionId", "1", "lastUpdated", instant(now))
	if given := v.Get("meta"); given != nil { // such as a profile
		meta.Properties = append(meta.Properties, given.Properties...)
	}
	v.Delete("meta")
	v.SetFirst("meta", meta)
	v.SetFirst("id", fhir.NewString(id))
	v.Delete("resourceType")
	v.SetFirst("resourceType", fhir.NewString("Subscription"))
	return v.JSON()
}

func instant(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05+00:00") }

// ReadSubscription handles GET /Subscription/{id}. A subscription that has ended has the status "off".
// A subscription that has ended reads as off, and one whose messages are withheld as error.
func ReadSubscription(r record.Reader, id string, caller access.Caller, now time.Time,
	isWithheld func(Subscription) (bool, error)) (fhir.Response, error) {
	h, err := owned(r, id, caller)
	if err != nil {
		return fhir.Response{}, err
	}
	if h.endedAt(microseconds(now)) {
		body, err := h.withStatus("off")
		return fhir.Response{Status: 200, Version: 1, Body: body}, err
	}
	withheld, err := isWithheld(h.Subscription)
	if err != nil {
		return fhir.Response{}, err
	}
	body, err := h.shown(withheld)
	return fhir.Response{Status: 200, Version: 1, Body: body}, err
}

// shown returns the subscription's resource. If its notifications are withheld, it has the status that FHIR gives to a
// subscription which the server cannot serve.
func (s Subscription) shown(withheld bool) ([]byte, error) {
	if withheld {
		return s.withStatus("error")
	}
	return s.Resource, nil
}

func (s Subscription) withStatus(status string) ([]byte, error) {
	resource, err := fhir.ParseJSON(s.Resource)
	if err != nil {
		return nil, txn.ErrCorrupt
	}
	resource.Set("status", fhir.NewString(status))
	return resource.JSON(), nil
}

// Unsubscribe handles DELETE /Subscription/{id}.
func Unsubscribe(tx *txn.Tx, id string, caller access.Caller, request record.RequestID) (fhir.Response, error) {
	h, err := owned(tx, id, caller)
	if err != nil {
		return fhir.Response{}, err
	}
	remove(tx, h)
	tx.SetOutcome(request, record.Outcome{Status: 200, Subject: tx.Subject()})
	return fhir.Response{Status: 200}, nil
}

// owned returns a message subscription, and checks that it belongs to the caller's organisation.
func owned(r record.Reader, id string, caller access.Caller) (storedSubscription, error) {
	if !isUUID4(id) {
		return storedSubscription{}, noSubscription()
	}
	h, found, err := find(r, strings.ToLower(id))
	switch {
	case err != nil:
		return storedSubscription{}, err
	case !found || h.Service != Messages:
		return storedSubscription{}, noSubscription()
	case h.Owner != caller.Organisation:
		return storedSubscription{}, errorCodes().Forbidden("The subscription belongs to another organisation")
	}
	return h, nil
}

// Interaction holds the header and scope requirements of an operation of the message service.
type Interaction struct {
	// ID is the required InteractionID, in which "*" matches an event's name.
	ID string
	// The token needs one of Scopes or, if that is empty, any patient scope.
	Scopes []string
}

// subscriptionScopes each allow every subscription operation, because existing clients read with the write scope.
var subscriptionScopes = []string{ScopeRead, ScopeWrite, "patient/Subscription.*"}

// The interactions of the service.
var (
	CreateInteraction  = Interaction{"urn:nhs:names:services:clinicals-sync:SubscriptionsApiPost", subscriptionScopes}
	ReadInteraction    = Interaction{"urn:nhs:names:services:clinicals-sync:SubscriptionsApiGet", subscriptionScopes}
	DeleteInteraction  = Interaction{"urn:nhs:names:services:clinicals-sync:SubscriptionsApiDelete", subscriptionScopes}
	PublishInteraction = Interaction{ID: "urn:nhs:names:services:events:*.Write"}
)

// The scopes of a token for messages.
const (
	ScopeRead  = "patient/Subscription.read"
	ScopeWrite = "patient/Subscription.write"
)

// CheckHeaders checks a request's scope, ASIDs and InteractionID. organisation returns the owner of an ASID.
func CheckHeaders(i Interaction, header func(name string) string, caller access.Caller, organisation func(asid string) (string, error)) error {
	if caller.Organisation == "" || !i.permitted(caller) {
		return errorCodes().Forbidden("The token does not have the scope of this interaction").WithDetail(i.missing(caller))
	}
	from := header("fromASID")
	for _, name := range [...]string{"fromASID", "toASID"} {
		if asid := header(name); !IsASID(asid) {
			return errorCodes().BadValue("Header " + name + " must be an ASID of 12 digits")
		}
	}
	if !i.is(header("InteractionID")) {
		return errorCodes().BadValue("Header InteractionID must be " + i.ID)
	}
	owner, err := organisation(from)
	if err != nil {
		return err
	}
	if owner != caller.Organisation {
		return errorCodes().Forbidden("The requesting organisation is not that of the system in fromASID")
	}
	return nil
}

func (i Interaction) permitted(caller access.Caller) bool {
	if accessPolicy.Rule("PublishMessage").Verdict(caller.Mode) == access.Denied {
		return false
	}
	if len(i.Scopes) == 0 {
		return slices.ContainsFunc(caller.Scopes, func(s string) bool { return strings.HasPrefix(s, "patient/") })
	}
	return slices.ContainsFunc(caller.Scopes, func(s string) bool { return slices.Contains(i.Scopes, s) })
}

// missing describes what a rejected caller lacks.
func (i Interaction) missing(caller access.Caller) string {
	switch {
	case i.permitted(caller):
		return "the application needs an organisation (vertebra access app --organisation)"
	case len(i.Scopes) == 0:
		return caller.NeedsPermission("patient/Bundle.write")
	}
	return caller.NeedsPermission(ScopeWrite, ScopeRead)
}

func (i Interaction) is(id string) bool {
	before, after, wild := strings.Cut(i.ID, "*")
	if !wild {
		return id == i.ID
	}
	event, ok := strings.CutPrefix(id, before)
	event, ends := strings.CutSuffix(event, after)
	return ok && ends && event != "" && len(event) <= maxEventBytes && url.PathEscape(event) == event
}

// IsASID reports whether s is an accredited system ID, which has twelve digits.
func IsASID(s string) bool { return len(s) == 12 && digits(s) }
