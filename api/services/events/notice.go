package events

import (
	"encoding/binary"
	"encoding/json"

	"vertebra/api/framework/fact"
	"vertebra/storage/record"
)

// HookSubject returns the subject of a webhook's queue.
func HookSubject(subscription string) record.Subject { return record.Subject("hook/" + subscription) }

// Encode returns the notification as a length-prefixed JSON header followed by the body.
func (n Notice) Encode() ([]byte, error) {
	stored := storedNotice{Notice: n}
	if n.Relay != nil {
		e := n.Relay.Event()
		stored.RelayType, stored.RelayOf, n.Body = e.Type, string(e.Subject), e.Body
	}
	head, err := json.Marshal(stored)
	if err != nil {
		return nil, err
	}
	b := binary.AppendUvarint(make([]byte, 0, len(head)+len(n.Body)+4), uint64(len(head)))
	return append(append(b, head...), n.Body...), nil
}

type storedNotice struct {
	Notice
	RelayType string `json:"relayType,omitempty"`
	RelayOf   string `json:"relayOf,omitempty"`
}

// DecodeNotice reverses Encode.
func DecodeNotice(b []byte) (Notice, error) {
	head, rest, ok := cutHead(b)
	var stored storedNotice
	if !ok || json.Unmarshal(head, &stored) != nil {
		return Notice{}, ErrCorruptMessage
	}
	n := stored.Notice
	if stored.RelayType == "" {
		n.Body = rest
		return n, nil
	}
	f, err := fact.Parse(record.Event{Type: stored.RelayType, Subject: record.Subject(stored.RelayOf), Body: rest})
	n.Relay = &f
	return n, err
}
