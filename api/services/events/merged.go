package events

import (
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// Who asked about a person may have done so under a number that was merged into another since, and others may
// still name it in what they publish and in notifications of births. Each number's subscriptions are in its own
// shard. So what others say of a merged number is told by the shard of the one that is retained, which knows whether
// the person is sensitive; and that shard gives each message to those of the merged numbers, for who asked under them.

// follow notes that what others say is for another shard, where its number was merged into another. It
// reports false for a message that came for who asked under a merged number, if that merge was taken back.
func (o *occasion) follow(r record.Reader) (tell bool, err error) {
	if o.fact.Kind != fact.Message && o.fact.Kind != fact.Signal && o.fact.Kind != fact.BirthToMother {
		return true, nil
	}
	holder, err := people.HolderOf(r, fhir.Number(o.fact.Of))
	switch {
	case err != nil:
		return false, err
	case o.fromRetained():
		return holder.Into != "" && string(holder.Into) == o.message.Retained, nil
	case holder.Into != "" && !strings.Contains(o.fact.Related, string(holder.Into)):
		o.relay = &fact.Fact{Kind: o.fact.Kind, Of: record.Subject(holder.Into), Related: o.fact.Related + "/" + string(o.fact.Of), Detail: o.fact.Detail}
	}
	return true, nil
}

// fromRetained reports whether the fact is a message for who asked under a merged number.
func (o *occasion) fromRetained() bool { return o.message != nil && o.message.Retained != "" }

// forMerged is the message about an occasion, for the shards of the numbers that were merged into its own.
func (o *occasion) forMerged(old []fhir.Number) (notices []Notice, err error) {
	// A merge from before an upgrade is not noted yet, and yet the fact came from there.
	if i := strings.LastIndexByte(o.fact.Related, '/'); i >= 0 && !slices.Contains(old, fhir.Number(o.fact.Related[i+1:])) {
		old = append(old, fhir.Number(o.fact.Related[i+1:]))
	}
	if o.family == "" || len(old) == 0 {
		return nil, nil
	}
	through := "/" + string(o.fact.Of)
	m := Message{Event: o.family + "-1", DeliveryID: o.event.ID}
	if o.message != nil {
		m = *o.message
	} else if m.Packed, err = pack(o.bundle(m.Event).JSON()); err != nil {
		return nil, err
	}
	if o.fromRetained() {
		through = o.fact.Related + through
	}
	m.Retained = string(o.fact.Of)
	for _, n := range old {
		if !strings.Contains(through, string(n)) {
			notices = append(notices, Notice{ID: o.event.ID, Relay: &fact.Fact{Kind: fact.Message, Of: record.Subject(n), Related: through, Detail: m.encode()}})
		}
	}
	return notices, nil
}
