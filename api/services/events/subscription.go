package events

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Service is the kind of a subscription.
type Service string

// The kinds of subscription.
const (
	// Messages sends FHIR message Bundles to a mailbox (NEMS).
	Messages Service = "nems"
	// Signals sends references to a mailbox or queue (MNS).
	Signals Service = "mns"
	// Hooks sends signals to a URL. Only operators can create these.
	Hooks Service = "hook"
)

// Subscription is a stored subscription of any kind.
type Subscription struct {
	ID      string  `json:"id"`
	Service Service `json:"service"`
	// Owner is an organisation for Messages, and an application for Signals.
	Owner string `json:"owner"`
	// Application is the application that created a message subscription. Releases before 0.7 did not store it. For a
	// webhook, it is the application whose lists and grant apply, if any.
	Application string `json:"application,omitempty"`
	// Organisation is the one whose grant applies to signals about pointers.
	Organisation string `json:"organisation,omitempty"`
	// Created is the cluster time in Unix microseconds. Earlier events do not match.
	Created int64 `json:"created"`
	// If set, End is when a message subscription stops matching.
	End      int64  `json:"end,omitempty"`
	Criteria string `json:"criteria"`
	// Endpoint is a mailbox (Messages), a mesh: or arn: endpoint (Signals) or a URL (Hooks).
	Endpoint string `json:"endpoint"`
	// Payload is the content type to deliver. Message subscriptions from older releases have none, and get JSON.
	Payload string `json:"payload,omitempty"`
	// Secret is a webhook's signing key.
	Secret []byte `json:"secret,omitempty"`
	// Resource is the response body of a read.
	Resource json.RawMessage `json:"resource,omitempty"`
}

// Subscriber names those whose rights a subscription depends on. Only a message subscription has an Organisation.
type Subscriber struct {
	Application  string `json:"app,omitempty"`
	Organisation string `json:"ods,omitempty"`
}

// Subscriber returns the subscriber of a message or signal subscription.
func (s Subscription) Subscriber() Subscriber {
	if s.Service == Messages {
		return Subscriber{s.Application, s.Owner}
	}
	return Subscriber{Application: s.application()}
}

// application returns the application to which a signal subscription or a webhook belongs, or "".
func (s Subscription) application() string {
	if s.Service == Hooks {
		return s.Application
	}
	return s.Owner
}

// Mailbox returns the mailbox to which the subscription delivers, or "" if it has another kind of endpoint.
func (s Subscription) Mailbox() string {
	if s.Service == Messages {
		return s.Endpoint
	}
	mailbox, _ := meshEndpoint(s.Endpoint)
	return mailbox
}

// meshEndpoint returns the parts of a mesh: endpoint, or nothing for another kind.
func meshEndpoint(endpoint string) (mailbox, workflow string) {
	if rest, ok := strings.CutPrefix(endpoint, "mesh://"); ok {
		mailbox, workflow, _ = strings.Cut(rest, "?workflow_id=")
	}
	return mailbox, workflow
}

// endedAt reports whether the subscription had ended at a time.
func (s Subscription) endedAt(at int64) bool { return s.End != 0 && at >= s.End }

var subscriptionTable = txn.Table[Subscription]{
	ID:     record.Subscriptions,
	Encode: txn.EncodeVerbatim[Subscription], // clients must get "&" back as they sent it
}

// RegistrySubject is the subject of all subscriptions except explicit ones. It is in the control group.
const RegistrySubject = record.SubscriptionRegistry

// keyOf returns the key of a subscription. person is empty unless it is explicit.
func keyOf(id string, person record.Subject) record.Key {
	if person == "" {
		person = RegistrySubject
	}
	return record.Key{Subject: person, Table: record.Subscriptions, Rest: id}
}

func aliasKey(id string) record.Key {
	return record.Key{Subject: aliasSubject(id), Table: record.SubscriptionAliases}
}

// SubjectOf returns the subject at which a subscription is read or changed.
func SubjectOf(id string) record.Subject {
	if IsExplicitID(id) {
		return aliasSubject(id)
	}
	return RegistrySubject
}

// storedSubscription is a subscription with its key.
type storedSubscription struct {
	Subscription
	key record.Key
}

// find reads a subscription, if it exists.
func find(r record.Reader, id string) (h storedSubscription, found bool, err error) {
	var person record.Subject
	if IsExplicitID(id) {
		alias, ok, err := r.Get(aliasKey(id))
		if err != nil || !ok {
			return storedSubscription{}, false, err
		}
		person = record.Subject(alias.Body)
	}
	h.key = keyOf(id, person)
	s, version, err := subscriptionTable.Get(r, h.key)
	h.Subscription = s
	return h, version != 0, err
}

// create stores a new subscription, with an alias if it is explicit, or else an entry in its owner's list.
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

// ownerKey returns the key of a subscription's entry in its owner's list.
func ownerKey(s Subscription) record.Key {
	return record.Key{Subject: ownerSubject(s.Service, s.Owner), Table: record.SubscriptionOwners, Rest: s.ID}
}

// ownerSubject returns the subject of an owner's list. It is a hash, because an application's name can be long.
func ownerSubject(service Service, owner string) record.Subject {
	sum := sha256.Sum256([]byte(string(service) + "\x00" + owner))
	return record.Subject(record.ControlPrefix + "subscribers/" + hex.EncodeToString(sum[:16]))
}

// remove deletes a subscription.
func remove(tx *txn.Tx, h storedSubscription) {
	tx.Delete(h.key)
	if IsExplicitID(h.ID) {
		tx.Delete(aliasKey(h.ID))
	} else {
		tx.Delete(ownerKey(h.Subscription))
	}
	if h.Service == Signals {
		h.leaveQueue(tx)
		tx.BlindDelete(identicalKey(h.Subscription))
	}
}

// EndSubscription deletes a message or signal subscription for an operator, and reports whether it existed. The
// transaction must be on SubjectOf(id).
func EndSubscription(tx *txn.Tx, id string) (bool, error) {
	if !isUUID4(id) {
		return false, nil
	}
	h, found, err := find(tx, strings.ToLower(id))
	if err != nil {
		return false, err
	}
	if !found || h.Service == Hooks {
		return false, nil
	}
	remove(tx, h)
	return true, nil
}

// EndSubscriptions is the service.EndFunc that deletes the explicit subscriptions about the transaction's subject.
//
// Harmless: a subscription that the scan misses is like one created afterwards, which no fence rejects.
func EndSubscriptions(tx *txn.Tx, _ time.Time) (more bool, err error) {
	ended := 0
	for rec, err := range tx.Untracked().Scan(tx.Subject(), record.Subscriptions) {
		if err != nil || ended == maxAbout {
			return err == nil, err
		}
		id := strings.Clone(rec.Key.Rest)
		remove(tx, storedSubscription{Subscription{ID: id}, keyOf(id, tx.Subject())})
		ended++
	}
	return false, nil
}

func microseconds(t time.Time) int64 { return t.UnixMicro() }

// maxAbout bounds a list of one person's subscriptions.
const maxAbout = 100

// SubscriptionsAbout lists up to maxAbout explicit subscriptions for an NHS number, unless its record is redacted.
func SubscriptionsAbout(r record.Reader, n fhir.Number) (all []Subscription, restricted bool, err error) {
	holder, err := people.HolderOf(r, n)
	if err != nil || holder.Restrictions != nil {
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
