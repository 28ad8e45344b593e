package events

import (
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// Subscriptions stay in the shard of their NHS number after a merge, and publishers may still use the old number. An
// event for a merged number is therefore relayed to the surviving number's shard, which checks for restrictions. That
// shard relays every message to the shards of the merged numbers, for their explicit subscriptions.

// followMerge sets o.relay if a published event, pointer or birth names a merged number. It reports false for a message that was
// relayed to a merged number, if that merge has since been undone.
func (o *eventContext) followMerge(r record.Reader) (notify bool, err error) {
	if !slices.Contains([]string{fact.Message, fact.Signal, fact.BirthToMother, fact.PointerChange}, o.fact.Kind) {
		return true, nil
	}
	holder, err := people.HolderOf(r, fhir.Number(o.fact.Subject))
	switch {
	case err != nil:
		return false, err
	case o.fromRetained():
		return holder.Into != "" && string(holder.Into) == o.message.Retained, nil
	case holder.Into != "" && !strings.Contains(o.fact.Related, string(holder.Into)):
		o.relay = &fact.Fact{Kind: o.fact.Kind, Subject: record.Subject(holder.Into), Related: o.fact.Related + "/" + string(o.fact.Subject), Detail: o.fact.Detail}
	}
	return true, nil
}

// fromRetained reports whether the message was relayed from the surviving number.
func (o *eventContext) fromRetained() bool { return o.message != nil && o.message.Retained != "" }

// forMerged returns the notifications that relay the message to the patient's merged numbers.
func (o *eventContext) forMerged(old []fhir.Number) (notices []Notice, err error) {
	// Include the number that relayed the event, in case its merge has not been backfilled yet.
	if i := strings.LastIndexByte(o.fact.Related, '/'); i >= 0 && !slices.Contains(old, fhir.Number(o.fact.Related[i+1:])) {
		old = append(old, fhir.Number(o.fact.Related[i+1:]))
	}
	if o.family == "" || len(old) == 0 {
		return nil, nil
	}
	through := "/" + string(o.fact.Subject)
	m := Message{Event: o.family + "-1", DeliveryID: o.event.ID}
	if o.message != nil {
		m = *o.message
	} else if m.Packed, err = pack(o.bundle(m.Event).JSON()); err != nil {
		return nil, err
	}
	if o.fromRetained() {
		through = o.fact.Related + through
	}
	m.Retained = string(o.fact.Subject)
	for _, n := range old {
		if !strings.Contains(through, string(n)) {
			notices = append(notices, Notice{ID: o.event.ID, Relay: &fact.Fact{Kind: fact.Message, Subject: record.Subject(n), Related: through, Detail: m.encode()}})
		}
	}
	return notices, nil
}
