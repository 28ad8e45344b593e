package events

import (
	"encoding/json"

	"vertebra/api/framework/fact"
	"vertebra/storage/record"
)

// A birth is sent to the mother's subscribers and to generic subscriptions. If the notification names the mother, the
// baby's shard relays the event to hers, which matches both kinds, so that a mailbox with both gets one copy. Otherwise
// only generic subscriptions match.

// birthDetail is the payload that is relayed to the mother's shard.
type birthDetail struct {
	ID           string            `json:"id"`
	Number       string            `json:"number"`
	Version      uint64            `json:"version"`
	Attributes   []byte            `json:"attributes"`
	Body         []byte            `json:"body"`
	Notification fact.Notification `json:"notification"`
}

func (o *eventContext) describeBirth() bool {
	if o.fact.Kind == fact.BirthToMother {
		return o.describeRelayed()
	}
	if err := json.Unmarshal(o.fact.Detail, &o.notification); err != nil {
		return false
	}
	if o.fact.Related == "" || !o.people.after.known() {
		o.family = fact.Birth
		return true
	}
	baby := o.people.after
	detail, err := json.Marshal(birthDetail{o.event.ID, baby.number, baby.version, baby.attributes, baby.body, o.notification})
	if err != nil {
		return false
	}
	o.relay = &fact.Fact{Kind: fact.BirthToMother, Subject: record.Subject(o.fact.Related), Related: baby.number, Detail: detail}
	return true
}

// describeRelayed decodes a birth in the mother's shard.
func (o *eventContext) describeRelayed() bool {
	var d birthDetail
	if err := json.Unmarshal(o.fact.Detail, &d); err != nil {
		return false
	}
	baby, err := newPerson(record.Record{
		Key:     record.Key{Subject: record.Subject(d.Number), Table: record.Demographics},
		Version: d.Version, Attributes: d.Attributes, Body: d.Body,
	}, o.at)
	if err != nil {
		return false
	}
	o.mother, o.people = o.people.after, history{after: baby}
	o.notification, o.event.ID, o.family = d.Notification, d.ID, fact.Birth
	return true
}
