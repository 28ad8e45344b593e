package jobapi

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"vertebra/cluster/base"
	"vertebra/storage/record"
)

const (
	// DeadLetterTime is how long every dead letter is kept.
	DeadLetterTime = 30 * 24 * time.Hour
	// MaxDeadLetters is the number of a queue's newest dead letters that are kept for longer.
	// Without a limit, a subscription to a missing mailbox would accumulate them forever.
	MaxDeadLetters = 1000
)

// ErrNoDeadLetter means that no dead letter has the given ID.
var ErrNoDeadLetter = errors.New("cluster: no such dead letter")

// QueuedDelivery is a delivery awaiting a retry.
type QueuedDelivery struct {
	Delivery
	// Since is when it was queued, in Unix microseconds.
	Since int64 `json:"since"`
	// Reason is the final error. It is set only on dead letters.
	Reason string `json:"reason,omitempty"`
	// Written is the log index of its record, once it has been read from a queue.
	Written uint64 `json:"-"`
}

// DeadLetter is a delivery that has permanently failed.
type DeadLetter struct {
	// ID names it for Resend.
	ID string `json:"id"`
	// To, Kind and Event are copied from the delivery.
	To    string  `json:"to"`
	Kind  string  `json:"kind"`
	Event EventID `json:"event"`
	// Since is when the delivery was queued, in Unix microseconds, and Reason is the final error.
	Since  int64  `json:"since"`
	Reason string `json:"reason"`
}

// ReadDeadLetter decodes a record of record.DeadLetters in a shard. An error means that the record is corrupt.
func ReadDeadLetter(id base.ShardID, found record.Record) (letter DeadLetter, err error) {
	if err := json.Unmarshal(found.Body, &letter); err != nil {
		return letter, fmt.Errorf("dead letter: %w", err)
	}
	letter.ID = DeadLetterID(id, found.Key)
	return letter, nil
}

// DeadLetterID returns the ID by which operators refer to a dead letter.
func DeadLetterID(id base.ShardID, key record.Key) string {
	encode := base64.RawURLEncoding.EncodeToString
	return fmt.Sprintf("%d-%s-%s", id, encode([]byte(key.Subject)), encode([]byte(key.Rest)))
}

// WriteDeadLetters returns the writes that store dead letters under a subject, and evict those that are no longer kept.
// The keys of letters are the records' Rest, and must sort by age.
func WriteDeadLetters(
	v record.Reader, under record.Subject, letters map[string]QueuedDelivery, now time.Time,
) (writes []record.Write, err error) {
	var old []record.Key
	count := len(letters)
	for found, err := range v.Scan(under, record.DeadLetters) {
		if err != nil {
			return nil, err
		}
		if _, replaced := letters[found.Key.Rest]; replaced {
			continue
		}
		count++
		if len(old) < DeliveryCount && now.Sub(time.UnixMicro(found.Time)) > DeadLetterTime {
			old = append(old, found.Key)
		}
		if len(old) == 0 || count >= MaxDeadLetters+len(old)+DeliveryCount {
			break
		}
	}
	for _, key := range old[:min(max(count-MaxDeadLetters, 0), len(old))] {
		writes = append(writes, record.Write{Key: key})
	}
	for _, rest := range slices.Sorted(maps.Keys(letters)) {
		body, err := json.Marshal(struct {
			QueuedDelivery
			To string `json:"to"`
		}{letters[rest], string(letters[rest].To)})
		if err != nil {
			return nil, err
		}
		key := record.Key{Subject: under, Table: record.DeadLetters, Rest: rest}
		writes = append(writes, record.Write{Key: key, Version: 1, Body: body})
	}
	return writes, nil
}
