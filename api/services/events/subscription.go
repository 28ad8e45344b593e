package events

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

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

var subscriptionTable = txn.Table[Subscription]{
	ID: record.Subscriptions,
	Encode: func(s Subscription, w *record.Write) error {
		var b bytes.Buffer
		e := json.NewEncoder(&b)
		e.SetEscapeHTML(false) // clients must get "&" back as they sent it
		err := e.Encode(s)
		w.Body = b.Bytes()
		return err
	},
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
	key record.Key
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
	}
	h.key = keyOf(id, person)
	s, version, err := subscriptionTable.Get(r, h.key)
	h.Subscription = s
	return h, version != 0, err
}

// create writes a new subscription: about a person, or of an organisation.
func create(tx *txn.Tx, s Subscription, person record.Subject) {
	key, lookup := keyOf(s.ID, person), aliasKey(s.ID)
	if person == "" {
		lookup = ownerKey(s)
	}
	tx.Require(key, 0)
	tx.Require(lookup, 0)
	subscriptionTable.Put(tx, key, s)
	tx.Put(record.Write{Key: lookup, Body: []byte(person)})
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
func remove(tx *txn.Tx, h held) {
	tx.Delete(h.key)
	if Personal(h.ID) {
		tx.Delete(aliasKey(h.ID))
	} else {
		tx.Delete(ownerKey(h.Subscription))
	}
}

// microseconds is cluster time as records have it.
func microseconds(t time.Time) int64 { return t.UnixMicro() }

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
		s, err := subscriptionTable.Value(rec)
		if err != nil {
			return nil, false, err
		}
		all = append(all, s)
	}
	return all, false, nil
}
