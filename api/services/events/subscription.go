package events

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// ErrCorrupt is returned for a stored subscription that this package did not write.
var ErrCorrupt = errors.New("events: corrupt subscription")

// Service says in which form a subscription is told.
type Service string

// The services whose subscriptions are kept here.
const (
	// Messages: FHIR message Bundles to a mailbox (NEMS).
	Messages Service = "nems"
	// Signals: references to a mailbox or a queue (MNS).
	Signals Service = "mns"
	// Hooks: signals to a URL, made by operators: no public channel has them.
	Hooks Service = "hook"
)

// Subscription is a standing request.
type Subscription struct {
	ID      string  `json:"id"`
	Service Service `json:"service"`
	// Owner is the organisation (Messages) or the application (Signals) whose it is.
	Owner string `json:"owner"`
	// Created is cluster time in microseconds since 1970: what happened before is not told.
	Created int64 `json:"created"`
	// End is when it is turned off (Messages), in the same; 0 for never.
	End      int64  `json:"end,omitempty"`
	Criteria string `json:"criteria"`
	// Endpoint is a mailbox (Messages), a mesh: or arn: endpoint (Signals) or a URL (Hooks).
	Endpoint string `json:"endpoint"`
	// Payload is the content type of what is sent. A subscription to messages that an older build kept has none and gets JSON.
	Payload string `json:"payload,omitempty"`
	// Secret signs what goes to a URL.
	Secret []byte `json:"secret,omitempty"`
	// Resource is what is read back, ready to send.
	Resource json.RawMessage `json:"resource,omitempty"`
}

// over reports whether the subscription was turned off at a time.
func (s Subscription) over(at int64) bool { return s.End != 0 && at >= s.End }

// encode is the stored form.
func (s Subscription) encode() ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false) // the resource is read back as it was sent, & and all
	err := e.Encode(s)
	return b.Bytes(), err
}

func decode(b []byte) (s Subscription, err error) {
	if err := json.Unmarshal(b, &s); err != nil {
		return s, fmt.Errorf("%w: %T", ErrCorrupt, err)
	}
	return s, nil
}

// Register is the subject of every organisation's subscription, and of the decisions on
// them. It is in the control group: every node has them all (Index).
const Register record.Subject = record.ControlPrefix + "subscriptions"

// keyOf is where a subscription is kept. person is empty for an organisation's.
func keyOf(id string, person record.Subject) record.Key {
	if person == "" {
		person = Register
	}
	return record.Key{Subject: person, Table: record.Subscriptions, Rest: id}
}

func aliasKey(id string) record.Key {
	return record.Key{Subject: aliasSubject(id), Table: record.SubscriptionAliases}
}

// Place is where the subscription of an id is decided and looked for.
func Place(id string) record.Subject {
	if Personal(id) {
		return aliasSubject(id)
	}
	return Register
}

// held is a subscription with what a change of it has to mention.
type held struct {
	Subscription
	reads []record.Read
	key   record.Key
	// version is that of the record.
	version uint64
}

// find reads the subscription of an id; false when there is none.
func find(r record.Reader, id string) (h held, found bool, err error) {
	var person record.Subject
	if Personal(id) {
		alias, ok, err := r.Get(aliasKey(id))
		if err != nil || !ok {
			return held{}, false, err
		}
		person = record.Subject(alias.Body)
		h.reads = append(h.reads, record.Read{Key: alias.Key, Version: alias.Version})
	}
	h.key = keyOf(id, person)
	rec, found, err := r.Get(h.key)
	if err != nil || !found {
		return held{}, false, err
	}
	h.version = rec.Version
	h.reads = append(h.reads, record.Read{Key: h.key, Version: rec.Version})
	h.Subscription, err = decode(rec.Body)
	return h, true, err
}

// create writes a new subscription: about a person, or of an organisation.
func create(r record.Reader, s Subscription, person record.Subject) (record.Mutation, error) {
	body, err := s.encode()
	if err != nil {
		return record.Mutation{}, err
	}
	key := keyOf(s.ID, person)
	m := record.Mutation{
		Subject: key.Subject,
		Reads:   []record.Read{{Key: key}},
		Writes:  []record.Write{{Key: key, Version: 1, Body: body}},
	}
	if person != "" {
		m.Reads = append(m.Reads, record.Read{Key: aliasKey(s.ID)})
		m.Writes = append(m.Writes, record.Write{Key: aliasKey(s.ID), Version: 1, Body: []byte(person)})
		return m, nil
	}
	owner := ownerKey(s)
	m.Reads = append(m.Reads, record.Read{Key: owner})
	m.Writes = append(m.Writes, record.Write{Key: owner, Version: 1})
	return m, nil
}

// ownerKey is what an owner's subscriptions are listed by.
func ownerKey(s Subscription) record.Key {
	return record.Key{Subject: ownerSubject(s.Service, s.Owner), Table: record.SubscriptionOwners, Rest: s.ID}
}

// ownerSubject stands for an owner. It is a hash: an application's name may be long.
func ownerSubject(service Service, owner string) record.Subject {
	sum := sha256.Sum256([]byte(string(service) + "\x00" + owner))
	return record.Subject(record.ControlPrefix + "subscribers/" + hex.EncodeToString(sum[:16]))
}

// remove deletes a subscription.
func remove(r record.Reader, h held) (record.Mutation, error) {
	m := record.Mutation{Subject: Place(h.ID), Reads: h.reads}
	if !Personal(h.ID) {
		owner, found, err := r.Get(ownerKey(h.Subscription))
		if err != nil {
			return record.Mutation{}, err
		}
		if found {
			m.Reads = append(m.Reads, record.Read{Key: owner.Key, Version: owner.Version})
		}
	}
	for _, read := range m.Reads {
		m.Writes = append(m.Writes, record.Write{Key: read.Key})
	}
	return m, nil
}

// microseconds is cluster time as records have it.
func microseconds(t time.Time) int64 { return t.UnixMicro() }

// text is a string of a Value's member for building resources.
func text(s string) *fhir.Value { return fhir.NewString(s) }

// maxAbout bounds a list of one person's subscriptions.
const maxAbout = 100

// SubscriptionsAbout lists the first subscriptions that name a number, unless its person is restricted or it was merged.
func SubscriptionsAbout(r record.Reader, n fhir.Number) (all []Subscription, restricted bool, err error) {
	holder, err := people.HolderOf(r, n)
	if err != nil || holder.Concealed != nil {
		return nil, true, err
	}
	for rec, err := range r.Scan(record.Subject(n), record.Subscriptions) {
		if err != nil || len(all) == maxAbout {
			return all, false, err
		}
		s, err := decode(rec.Body)
		if err != nil {
			return nil, false, err
		}
		all = append(all, s)
	}
	return all, false, nil
}
