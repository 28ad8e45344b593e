package delivery

import (
	"errors"
	"testing"
	"time"

	"vertebra/api/events"
	"vertebra/api/service"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// TestWhatIsGivenUpTogether: all for a mailbox that there is not, and all that a webhook did not take.
func TestWhatIsGivenUpTogether(t *testing.T) {
	deliveries := func(notices ...events.Notice) (given []cluster.Delivery) {
		for _, n := range notices {
			body, err := n.Encode()
			if err != nil {
				t.Fatal(err)
			}
			given = append(given, cluster.Delivery{Kind: kindHook, Body: body})
			if n.Mailbox != "" {
				given[0].Kind = kindMessage
			}
		}
		return given
	}
	old, next := events.Notice{Hook: "h", GivenUp: "not taken"}, events.Notice{Hook: "h"}
	for want, given := range map[error][][]cluster.Delivery{
		cluster.ErrNoneDeliverable: {deliveries(events.Notice{Mailbox: "NONE"}), deliveries(old), deliveries(old, old)},
		cluster.ErrUndeliverable:   {deliveries(old, next)},
	} {
		for _, some := range given {
			if _, err := NewOutbox(noMailboxes{}).Deliver(nil, "to", some, time.Time{}); !errors.Is(err, want) {
				t.Errorf("%d of kind %s: %v, want %v", len(some), some[0].Kind, err, want)
			}
		}
	}
}

type noMailboxes struct{ service.Post }

func (noMailboxes) Subject(mailbox string) record.Subject      { return record.Subject(mailbox) }
func (noMailboxes) Registration(mailbox string) record.Subject { return record.Subject(mailbox) }
