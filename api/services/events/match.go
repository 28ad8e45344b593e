package events

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// Registry holds the mirrors of the control group that matching needs.
type Registry struct {
	Index  *Index
	Areas  *Areas
	Stages *StageCache
	// If set, DeletedLists keeps stale memberships from matching.
	DeletedLists *DeletedLists
	// If set, Closures gives the patients of a closed practice to its successor.
	Closures *directory.Closures
	// BaseURL is the cluster's base URL, such as https://spine.example.
	BaseURL string
}

// createdSlack allows for clock skew. A subscription that was acknowledged before a change must receive it, even if its
// timestamp is later. In return, it may receive events from this long before its creation.
const createdSlack = time.Second

// Notice is one notification: a message for a mailbox, a signal for a webhook, or a fact to relay to another shard.
type Notice struct {
	// ID is the same for the same event and destination.
	ID string `json:"id,omitempty"`
	// Mailbox, with Workflow and Partner (mex-PartnerID), is set for a message.
	Mailbox  string `json:"mailbox,omitempty"`
	Workflow string `json:"workflow,omitempty"`
	Partner  string `json:"partner,omitempty"`
	// If set, Authority, Organisation and FirstMailbox are as in the service.Notice that Mailbox was chosen for. A resend
	// chooses again.
	Authority    string `json:"authority,omitempty"`
	Organisation string `json:"organisation,omitempty"`
	FirstMailbox bool   `json:"first,omitempty"`
	// LocalID and Subject set the message headers of the same names.
	LocalID string `json:"localId,omitempty"`
	Subject string `json:"subject,omitempty"`
	// If set, OrderingGroup names an ordering group: messages to a mailbox that stay in order even if some need a transfer.
	OrderingGroup string `json:"line,omitempty"`
	// Hook is the ID of a webhook.
	Hook string `json:"hook,omitempty"`
	// Queue is an SQS queue's ARN.
	Queue string `json:"queue,omitempty"`
	// ContentType is the media type of Body.
	ContentType string `json:"contentType,omitempty"`
	// If set, Form is the format to convert the JSON parts to.
	Form string `json:"form,omitempty"`
	// Redact applies the redaction of the patient when the message is assembled.
	Redact bool `json:"redact,omitempty"`
	// Packed reports that Body is compressed. If set, Parts replaces Body.
	Packed bool   `json:"packed,omitempty"`
	Parts  *Parts `json:"parts,omitempty"`
	Body   []byte `json:"-"`
	// FailureReason is the reason why the notification failed after it left the outbox.
	FailureReason string `json:"givenUp,omitempty"`
	// RecheckPatients lists the patients that [Notice.ShouldWithhold] checks.
	RecheckPatients []string `json:"about,omitempty"`
	// AuditPatients lists the patients for the audit entry of a download.
	AuditPatients []string `json:"of,omitempty"`
	// Subscribers has those of the matching subscriptions, of whom one must still have the right to the notification.
	// If set, Recipient owns the mailbox of an event message, and must have it too.
	Subscribers []Subscriber `json:"for,omitempty"`
	Recipient   string       `json:"recipient,omitempty"`
	// If set, Grant is the right to a type of pointer that the subscriber must still have.
	Grant *service.PointerGrant `json:"grant,omitempty"`
	// Letter is the Rest of the dead letter that the notification would become at its target. It is the same in a replay.
	Letter string `json:"letter,omitempty"`
	// NeedsRecheck reports that Match could not check the restriction, because the surviving record is in another shard.
	NeedsRecheck bool `json:"-"`
	// Relay is the fact for another shard.
	Relay *fact.Fact `json:"-"`
}

// Match returns the notifications for an event, given a view of its shard. It fails only if a read fails.
func (b *Registry) Match(r record.Reader, e Event) ([]Notice, error) {
	if e.Type == fact.ListedSignal {
		return b.continueTour(r, e)
	}
	merged, err := people.MergeListOf(r, fhir.Number(e.Subject))
	if err != nil {
		return nil, err
	}
	if len(merged.Numbers) == 0 && !b.relevant(e) {
		own, err := anyPersonal(r, e.Subject)
		if err != nil || !own {
			return nil, err
		}
	}
	o, ok, err := newEventContext(r, e, b.BaseURL)
	if err != nil {
		return nil, err
	}
	if !ok || o.suppressed() {
		return nil, o.readErr
	}
	if notify, err := o.followMerge(r); err != nil || !notify {
		return nil, err
	}
	if o.relay != nil {
		return o.markForRecheck([]Notice{{ID: o.event.ID, Relay: o.relay}}), nil
	}
	messages, err := b.messages(r, o)
	if err != nil {
		return nil, err
	}
	further, err := o.forMerged(merged.Numbers)
	if err != nil {
		return nil, err
	}
	notices := o.markForRecheck(slices.Concat(messages, b.signals(o), further))
	listed, err := b.beginTours(r, o)
	if err != nil {
		return nil, err
	}
	if o.readErr != nil {
		return nil, o.readErr
	}
	return append(notices, listed...), nil
}

// relevant reports whether anything but an explicit subscription may match. It lets Match skip most events without
// reading the patient.
func (b *Registry) relevant(e Event) bool {
	switch e.Type {
	case fact.Birth, fact.BirthToMother, fact.Message, fact.Signal:
		return IsFact(e.Type)
	}
	if b.Index.wanted(messageEvent(e.Type)) {
		return true
	}
	return slices.ContainsFunc(signalTypes(e.Type), b.Index.wanted)
}

func anyPersonal(r record.Reader, subject record.Subject) (bool, error) {
	for _, err := range r.Scan(subject, record.Subscriptions) {
		return err == nil, err
	}
	return false, nil
}

// messageEvent returns the index key for all versions of a message family.
func messageEvent(family string) string { return "message:" + family }

// messages returns one notification for each mailbox and event version that has a matching subscription.
func (b *Registry) messages(r record.Reader, o *eventContext) ([]Notice, error) {
	if o.family == "" {
		return nil, nil
	}
	matching, err := o.explicitMatches(r)
	if err != nil {
		return nil, err
	}
	if o.fromRetained() { // the surviving number's shard matches generic subscriptions
		return b.copies(o, matching), nil
	}
	for c := range b.Index.candidates(messageEvent(o.family), func(by string) []string { return b.values(o, Rule(by)) }) {
		if c.Service == Messages && o.existedAtEvent(c.Created) && !c.endedAt(o.event.Time) && o.meets(c.criteria) {
			matching = append(matching, c)
		}
	}
	return b.copies(o, matching), nil
}

// values returns the codes that an event matches under a rule.
func (b *Registry) values(o *eventContext, rule Rule) []string {
	var values []string
	add := func(v string) {
		if v != "" && !slices.Contains(values, v) {
			values = append(values, v)
		}
	}
	practice := cmp.Or(o.people.after.practice(), o.mother.practice())
	switch rule {
	case ByPractice:
		add(cmp.Or(b.Closures.Recipient(practice, o.at), practice))
	case ByPracticeCCG:
		add(b.Areas.ofPractice(practice))
	case ByAuthority, ByPostcodeCCG, ByCountry:
		postcodes := [2]string{o.people.after.postcode()}
		if o.family == fact.AddressChange { // it also matches the old address
			postcodes[1] = o.before().postcode()
		}
		for _, postcode := range postcodes {
			if postcode != "" {
				add(b.Areas.OfPostcode(postcode).by(rule))
			}
		}
	}
	return values
}

func (a Area) by(rule Rule) string {
	switch rule {
	case ByAuthority:
		return a.Authority
	case ByPostcodeCCG:
		return a.CCG
	}
	return a.Country
}

// explicitMatches returns the matching explicit subscriptions, which are in the event's shard. For a birth, they are the
// mother's.
func (o *eventContext) explicitMatches(r record.Reader) ([]*compiled, error) {
	if o.fact.Kind == fact.Birth {
		return nil, nil
	}
	var matching []*compiled
	for rec, err := range r.Scan(o.fact.Subject, record.Subscriptions) {
		if err != nil {
			return nil, err
		}
		s, err := subscriptionTable.Value(rec)
		if err != nil || rec.Index > o.event.Index || s.endedAt(o.event.Time) {
			continue // unreadable, newer than the event, or ended
		}
		if c, ok := compile(s); ok && o.meets(c.criteria) {
			matching = append(matching, c)
		}
	}
	return matching, nil
}

// existedAtEvent reports whether a subscription existed when the event happened.
func (o *eventContext) existedAtEvent(created int64) bool {
	return created <= o.event.Time+createdSlack.Microseconds()
}

// meets reports whether the event satisfies the criteria, apart from the Rule, which the Index applies.
func (o *eventContext) meets(c Criteria) bool {
	if !slices.ContainsFunc(c.Events, o.named) {
		return false
	}
	if c.Registered != nil && *c.Registered != (o.people.after.practice() != "") {
		return false
	}
	if len(c.Ages) == 0 {
		return true
	}
	age, known := o.people.after.age(o.at)
	return known && !slices.ContainsFunc(c.Ages, func(a Age) bool { return !a.Holds(age) })
}

// named reports whether the event is delivered under a name.
func (o *eventContext) named(name string) bool {
	if o.published != "" {
		return name == o.published
	}
	family, ok := familyOf(name)
	return ok && family == o.family
}

// copies groups the subscriptions by mailbox and event, and renders a message for each group. It skips withdrawn
// events.
func (b *Registry) copies(o *eventContext, matching []*compiled) []Notice {
	type copyOf struct{ mailbox, event string }
	subscriptions := map[copyOf][]*compiled{}
	var order []copyOf
	for _, c := range matching {
		for _, event := range c.criteria.Events {
			if !o.named(event) || b.Stages.withdrawn(event) {
				continue
			}
			of := copyOf{c.Endpoint, event}
			if len(subscriptions[of]) == 0 {
				order = append(order, of)
			}
			if listed := subscriptions[of]; len(listed) == 0 || listed[len(listed)-1] != c {
				subscriptions[of] = append(subscriptions[of], c)
			}
		}
	}
	notices := make([]Notice, 0, len(order))
	for _, of := range order {
		t, _ := messageType(of.event)
		workflow := t.Workflow + "_" + of.event[strings.LastIndexByte(of.event, '-')+1:] // CHANGEOFGP_1
		n := Notice{ID: uuidOf(o.event.ID, of.mailbox, of.event), Mailbox: of.mailbox, Workflow: workflow,
			Partner: partner(subscriptions[of]), ContentType: FormatJSON}
		for _, c := range subscriptions[of] {
			if !slices.Contains(n.Subscribers, c.Subscriber()) {
				n.Subscribers = append(n.Subscribers, c.Subscriber())
			}
		}
		// The newest subscription determines the format.
		newest := slices.MaxFunc(subscriptions[of], func(a, b *compiled) int { return cmp.Compare(a.Created, b.Created) })
		o.setContent(&n, of.event, newest.Payload)
		notices = append(notices, n)
	}
	return notices
}

// rendering is an encoded message.
type rendering struct {
	body   []byte
	form   string
	packed bool
}

// setContent sets the content of a notification.
func (o *eventContext) setContent(n *Notice, event, form string) {
	if o.message != nil && o.message.Parts != nil {
		n.Parts = o.message.Parts
		if form == FormatXML {
			n.Form = form
		}
		return
	}
	key := event + " " + form
	rendered, done := o.rendered[key]
	if !done { // render once for all mailboxes
		if o.rendered == nil {
			o.rendered = map[string]rendering{}
		}
		rendered = o.render(event, form)
		o.rendered[key] = rendered
	}
	n.Body, n.ContentType, n.Packed = rendered.body, rendered.form, rendered.packed
}

// render encodes the event's message, and compresses it if it is large.
func (o *eventContext) render(event, form string) rendering {
	if o.message != nil {
		published := rendering{o.message.Packed, FormatJSON, true}
		if form != FormatXML {
			return published
		}
		json, err := Unpack(o.message.Packed)
		if err != nil {
			return published
		}
		return compressed(Convert(form, json))
	}
	body, in := encodeAs(form, o.bundle(event))
	if len(body) > inlineBytes {
		return compressed(body, in)
	}
	return rendering{body, in, false}
}

func compressed(body []byte, form string) rendering {
	packed, err := pack(body)
	if err != nil {
		return rendering{body, form, false}
	}
	return rendering{packed, form, true}
}

// Open decodes the concatenated parts of a message, and returns its body and content type.
func (n Notice) Open(packed []byte) (body []byte, form string, err error) {
	if n.Parts != nil && n.Parts.Table != 0 {
		return packed, n.ContentType, nil
	}
	json, err := Unpack(packed)
	if err != nil {
		return nil, "", err
	}
	body, form = Convert(n.Form, json)
	return body, form, nil
}

// maxPartnerBytes bounds the header that names the subscriptions.
const maxPartnerBytes = 8 << 10

// partner returns the Mex-PartnerID header, id|tag. For several subscriptions it lists only those with a tag, separated
// by "~~~".
func partner(subscriptions []*compiled) string {
	var b strings.Builder
	for _, c := range subscriptions {
		if c.criteria.Tag == "" && len(subscriptions) > 1 {
			continue
		}
		if b.Len()+len(c.ID)+len(c.criteria.Tag)+4 > maxPartnerBytes {
			break
		}
		if b.Len() > 0 {
			b.WriteString("~~~")
		}
		b.WriteString(c.ID)
		b.WriteByte('|')
		b.WriteString(c.criteria.Tag)
	}
	return b.String()
}

// signals returns a notification for each matching signal subscription.
func (b *Registry) signals(o *eventContext) []Notice {
	var notices []Notice
	for _, e := range o.signals {
		values := func(by string) []string {
			switch by {
			case "":
				return []string{""}
			case byList: // see beginTours
				return nil
			}
			return b.signalValues(e, strings.TrimPrefix(by, attributePrefix), o.at)
		}
		var body []byte // encoded once for all subscriptions
		for c := range b.Index.candidates(e.Type, values) {
			if c.Service != Messages && o.existedAtEvent(c.Created) && b.matches(c.filter, e, o.at) {
				if body == nil {
					body = e.JSON()
				}
				notices = append(notices, signalNotice(e, body, c, b.BaseURL))
			}
		}
	}
	return notices
}

// careAttributes lists the attributes of signals that name the patient's practice or the requester of a test.
var careAttributes = []string{
	"gpcode", "registeredgpodscode", "generalpractitioner", "patient_ods_code", "proxy_ods_code",
	"requestingOrganisationODS",
}

// signalValues returns the values that a term about an attribute of a signal may have. The successor of a closed
// organisation cares for its patients, so its code matches too.
func (b *Registry) signalValues(e CloudEvent, attribute string, at time.Time) []string {
	value, ok := e.value(attribute)
	if !ok {
		return nil
	}
	if slices.Contains(careAttributes, strings.TrimPrefix(attribute, "filtering.")) {
		if successor := b.Closures.Recipient(value, at); successor != "" && !strings.EqualFold(successor, value) {
			return []string{value, successor}
		}
	}
	return []string{value}
}

// matches reports whether a signal from the given time matches a filter.
func (b *Registry) matches(f Filter, e CloudEvent, at time.Time) bool {
	return e.Type == f.Type && !slices.ContainsFunc(f.Terms, func(t Term) bool {
		if t.Attribute == listAttribute { // the Index applies the first such term
			return t.Value != f.list()
		}
		if value, ok := e.value(t.Attribute); ok && value == t.Value {
			return false // the usual case needs no directory
		}
		return !slices.Contains(b.signalValues(e, t.Attribute, at), t.Value)
	})
}

// signalNotice renders a signal for one subscription. Republishing the signal gives the same notification ID.
func signalNotice(e CloudEvent, body []byte, c *compiled, links string) Notice {
	n := Notice{ID: uuidOf(e.Source, e.ID, c.ID), ContentType: c.Payload, Body: body}
	switch {
	case e.v1: // version 1 is always delivered unchanged
		n.ContentType = payloadEvent
	case c.Payload == payloadBundle:
		n.Body = e.Bundle(links, c.ID)
	}
	switch {
	case c.Service == Hooks:
		n.Hook = c.ID
	case strings.HasPrefix(c.Endpoint, "arn:"):
		n.Queue = c.Endpoint
	default:
		n.Mailbox, n.Workflow = meshEndpoint(c.Endpoint)
	}
	if n.Queue == "" && (c.Service != Hooks || c.Application != "") {
		n.Subscribers = []Subscriber{c.Subscriber()}
	}
	if e.Type == PointerSignal {
		grant := c.grant(e.pointerType)
		n.Grant = &grant
	}
	return n
}
