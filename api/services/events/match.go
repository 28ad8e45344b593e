package events

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// Book is what organisations have asked for, where places lie, and which events are told
// at all. It is brought up to date as the control group changes.
type Book struct {
	Index *Index
	Areas *Areas
	Lives *Lives
	// Links is what the addresses of this cluster's services begin with, such as https://spine.example.
	Links string
}

// createdSlack is how far apart the clocks of two nodes may be: a subscription that was
// acknowledged before a change must get it, though its stamp be later. What is told in
// return is at most this much of the past.
const createdSlack = time.Second

// Notice is one delivery: a message to a mailbox, something for a URL, or a fact that
// another shard is told.
type Notice struct {
	// ID is the same for the same event and destination.
	ID string `json:"id"`
	// Mailbox, with Workflow and Partner (mex-PartnerID), is set for a message.
	Mailbox  string `json:"mailbox,omitempty"`
	Workflow string `json:"workflow,omitempty"`
	Partner  string `json:"partner,omitempty"`
	// LocalID and Subject are a message's headers of these names.
	LocalID string `json:"localId,omitempty"`
	Subject string `json:"subject,omitempty"`
	// Line, where it is not empty, is shared by messages to a mailbox that must not overtake each other, though some be in parts.
	Line string `json:"line,omitempty"`
	// Hook is the subscription that is sent to a URL.
	Hook string `json:"hook,omitempty"`
	// Queue is an SQS queue's ARN.
	Queue string `json:"queue,omitempty"`
	// ContentType of Body.
	ContentType string `json:"contentType,omitempty"`
	// Form is that in which the parts are wanted, which are JSON; "" for that. Builds that do not know it deliver what they read.
	Form string `json:"form,omitempty"`
	// Packed: Body is compressed. Parts says where it is when it is not here.
	Packed bool   `json:"packed,omitempty"`
	Parts  *Parts `json:"parts,omitempty"`
	Body   []byte `json:"-"`
	// GivenUp is why the notice came to nothing after it was delivered.
	GivenUp string `json:"givenUp,omitempty"`
	// About are whom it tells of, for Hidden.
	About []string `json:"about,omitempty"`
	// Of are all whom it tells of, for the audit log of who fetches it.
	Of []string `json:"of,omitempty"`
	// Elsewhere: what decides whether somebody is hidden is in another shard, so that Match has not seen it.
	Elsewhere bool `json:"-"`
	// Relay is the fact for another shard.
	Relay *fact.Fact `json:"-"`
}

// Match says which deliveries an event makes, on a view of its shard that shows it. It
// changes nothing. An error is one of reading.
func (b *Book) Match(r record.Reader, e Event) ([]Notice, error) {
	merged, err := people.NoteOf(r, fhir.Number(e.Subject))
	if err != nil {
		return nil, err
	}
	if len(merged.Numbers) == 0 && !b.relevant(e) {
		own, err := anyPersonal(r, e.Subject)
		if err != nil || !own {
			return nil, err
		}
	}
	o, ok, err := newOccasion(r, e, b.Links)
	if err != nil || !ok || o.silent() {
		return nil, err
	}
	if tell, err := o.follow(r); err != nil || !tell {
		return nil, err
	}
	if o.relay != nil {
		return o.judgedAgain([]Notice{{ID: o.event.ID, Relay: o.relay}}), nil
	}
	messages, err := b.messages(r, &o)
	if err != nil {
		return nil, err
	}
	further, err := o.forMerged(merged.Numbers)
	return o.judgedAgain(slices.Concat(messages, b.signals(&o), further)), err
}

// relevant reports whether anybody but one who asked about the person can want the
// event: most changes of most people are nobody's, and nothing is read for them.
func (b *Book) relevant(e Event) bool {
	switch e.Type {
	case fact.Birth, fact.BirthToMother, fact.Message, fact.Signal:
		return isFact(e.Type)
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

// messageEvent is what subscriptions to messages of a family stand under in the Index:
// any version of the family, since a fact of our own is told to all.
func messageEvent(family string) string { return "message:" + family }

// messages are the copies for mailboxes: one for each mailbox and version of the event,
// whatever number of subscriptions it is for.
func (b *Book) messages(r record.Reader, o *occasion) ([]Notice, error) {
	if o.family == "" {
		return nil, nil
	}
	matching, err := o.personal(r)
	if err != nil {
		return nil, err
	}
	if o.fromRetained() { // organisations are told there
		return b.copies(o, matching), nil
	}
	for c := range b.Index.candidates(messageEvent(o.family), func(by string) []string { return b.values(o, Rule(by)) }) {
		if c.Service == Messages && o.since(c.Created) && !c.over(o.event.Time) && o.meets(c.criteria) {
			matching = append(matching, c)
		}
	}
	return b.copies(o, matching), nil
}

// values are what an event has of a rule: of where people live the old and the new.
func (b *Book) values(o *occasion, rule Rule) []string {
	var values []string
	add := func(v string) {
		if v != "" && !slices.Contains(values, v) {
			values = append(values, v)
		}
	}
	practice := cmp.Or(o.people.after.practice, o.mother.practice)
	switch rule {
	case ByPractice:
		add(practice)
	case ByPracticeCCG:
		add(b.Areas.ofPractice(practice))
	case ByAuthority, ByPostcodeCCG, ByCountry:
		// Where the person lives, and of a change of address also where the person lived.
		for _, p := range [...]person{o.people.after, o.people.before} {
			if p.postcode != "" {
				add(b.Areas.OfPostcode(p.postcode).by(rule))
			}
			if o.family != fact.AddressChange {
				break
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

// personal are the subscriptions about the person whom the event names: for a birth that
// is the mother. They are in the event's shard.
func (o *occasion) personal(r record.Reader) ([]*compiled, error) {
	if o.fact.Kind == fact.Birth {
		return nil, nil
	}
	var matching []*compiled
	for rec, err := range r.Scan(o.fact.Of, record.Subscriptions) {
		if err != nil {
			return nil, err
		}
		s, err := subscriptionTable.Value(rec)
		if err != nil || rec.Index > o.event.Index || s.over(o.event.Time) {
			continue // made after the event, turned off, or by a build that knows more than this one
		}
		if c, ok := compile(s); ok && o.meets(c.criteria) {
			matching = append(matching, c)
		}
	}
	return matching, nil
}

// since reports whether a subscription was there when the event happened.
func (o *occasion) since(created int64) bool {
	return created <= o.event.Time+createdSlack.Microseconds()
}

// meets reports whether the event is one that the criteria asks for. By which rule the
// person is chosen is the Index's affair.
func (o *occasion) meets(c Criteria) bool {
	if !slices.ContainsFunc(c.Events, o.named) {
		return false
	}
	if c.Registered != nil && *c.Registered != (o.people.after.practice != "") {
		return false
	}
	if len(c.Ages) == 0 {
		return true
	}
	age, known := o.people.after.age(o.at)
	return known && !slices.ContainsFunc(c.Ages, func(a Age) bool { return !a.Holds(age) })
}

// named reports whether the event is told under a name.
func (o *occasion) named(name string) bool {
	if o.published != "" {
		return name == o.published
	}
	family, ok := familyOf(name)
	return ok && family == o.family
}

// copies are the messages for the mailboxes of the subscriptions: none of an event that is
// withdrawn, whoever asked for it while it was not.
func (b *Book) copies(o *occasion, matching []*compiled) []Notice {
	type copyOf struct{ mailbox, event string }
	subscriptions := map[copyOf][]*compiled{}
	var order []copyOf
	for _, c := range matching {
		for _, event := range c.criteria.Events {
			if !o.named(event) || b.Lives.withdrawn(event) {
				continue
			}
			of := copyOf{c.Endpoint, event}
			if len(subscriptions[of]) == 0 {
				order = append(order, of)
			}
			if !slices.ContainsFunc(subscriptions[of], func(s *compiled) bool { return s.ID == c.ID }) {
				subscriptions[of] = append(subscriptions[of], c)
			}
		}
	}
	notices := make([]Notice, 0, len(order))
	for _, of := range order {
		t, _ := messageType(of.event)
		workflow := t.Workflow + "_" + of.event[strings.LastIndexByte(of.event, '-')+1:] // CHANGEOFGP_1
		n := Notice{ID: uuidOf(o.event.ID, of.mailbox, of.event), Mailbox: of.mailbox, Workflow: workflow,
			Partner: partner(subscriptions[of]), ContentType: FormJSON}
		// The one copy for a mailbox has the form that its newest subscription asks for.
		newest := slices.MaxFunc(subscriptions[of], func(a, b *compiled) int { return cmp.Compare(a.Created, b.Created) })
		o.tell(&n, of.event, newest.Payload)
		notices = append(notices, n)
	}
	return notices
}

// rendering is a message as mailboxes get it.
type rendering struct {
	body   []byte
	form   string
	packed bool
}

// tell puts the message into the notice.
func (o *occasion) tell(n *Notice, event, form string) {
	if o.message != nil && o.message.Parts != nil {
		if n.Parts = o.message.Parts; form == FormXML {
			n.Form = form
		}
		return
	}
	key := event + " " + form
	told, done := o.rendered[key]
	if !done { // it is the same for every mailbox
		if o.rendered == nil {
			o.rendered = map[string]rendering{}
		}
		told = o.render(event, form)
		o.rendered[key] = told
	}
	n.Body, n.ContentType, n.Packed = told.body, told.form, told.packed
}

// render makes the message that tells of the event, compressed where it is large.
func (o *occasion) render(event, form string) rendering {
	if o.message != nil {
		published := rendering{o.message.Packed, FormJSON, true}
		if form != FormXML {
			return published
		}
		json, err := Unpack(o.message.Packed)
		if err != nil {
			return published
		}
		return compressed(InForm(form, json))
	}
	body, in := inForm(form, o.bundle(event))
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

// Open returns a message whose packed parts were put together, and the form that it is in.
func (n Notice) Open(packed []byte) (body []byte, form string, err error) {
	if n.Parts != nil && n.Parts.Table != 0 {
		return packed, n.ContentType, nil
	}
	json, err := Unpack(packed)
	if err != nil {
		return nil, "", err
	}
	body, form = InForm(n.Form, json)
	return body, form, nil
}

// maxPartnerBytes bounds the header that names the subscriptions.
const maxPartnerBytes = 8 << 10

// partner names the subscription that a copy is for: subId|tag. Of several it names those that have a tag:
// subId|tag~~~subId2|tag2.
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

// signals are the copies for each subscription to signals.
func (b *Book) signals(o *occasion) []Notice {
	var notices []Notice
	for _, e := range o.signals {
		values := func(by string) []string {
			if by == "" {
				return []string{""}
			}
			v, ok := e.value(strings.TrimPrefix(by, attributePrefix))
			if !ok {
				return nil
			}
			return []string{v}
		}
		for c := range b.Index.candidates(e.Type, values) {
			if c.Service != Messages && o.since(c.Created) && c.filter.holds(e) {
				notices = append(notices, signalNotice(e, c, b.Links))
			}
		}
	}
	return notices
}

// holds reports whether the event has all that the filter asks for.
func (f Filter) holds(e CloudEvent) bool {
	return e.Type == f.Type && !slices.ContainsFunc(f.Terms, func(t Term) bool {
		v, ok := e.value(t.Attribute)
		return !ok || v != t.Value
	})
}

// signalNotice is the event for one subscription. The same event for the same
// subscription has the same id, whoever publishes it again.
func signalNotice(e CloudEvent, c *compiled, links string) Notice {
	n := Notice{ID: uuidOf(e.Source, e.ID, c.ID), ContentType: c.Payload, Body: e.JSON()}
	switch {
	case e.first: // told as it was published, in whatever form others are wanted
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
		n.Mailbox, n.Workflow, _ = strings.Cut(strings.TrimPrefix(c.Endpoint, "mesh://"), "?workflow_id=")
	}
	return n
}
