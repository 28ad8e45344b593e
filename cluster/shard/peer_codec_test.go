package shard

import (
	"bytes"
	"testing"

	"vertebra/storage/record"
)

// The decoders accept or reject any input without panicking, and decoded requests and results survive a round trip.
func FuzzPeerCodec(f *testing.F) {
	const id = ShardID(1)
	key := record.Key{Subject: "9000000009", Table: record.Demographics, Rest: "r"}
	f.Add(appendResult(nil, record.Result{Index: 7, Conflict: &record.Conflict{Have: 3}}))
	f.Add(appendReadQuestion(nil, id, 9, 1, key, 2)[1:])
	f.Add(appendViewQuestion(nil, id, Freshness{Level: Bounded, MaxAge: 5}, key.Subject, record.RequestID{1})[1:])
	f.Add(appendBundle([]byte{1, 2, 3}, bundle{Complete: true, Records: []record.Record{{Key: key, Version: 1, Body: []byte("{}")}}}))
	f.Add(appendFound(nil, Found{TooMany: true, Position: Position{}.With(Place{id, 1, 2})}))
	f.Fuzz(func(t *testing.T, said []byte) {
		_, _, _, _ = cutViewAnswer(said, id, key.Subject)
		_, _ = cutFound(said)
		_, _, _ = cutShown(said)
		_ = cutProposed(said)
		if result, err := cutResult(said); err == nil {
			once := appendResult(nil, result)
			if again, err := cutResult(once); err != nil || !bytes.Equal(appendResult(nil, again), once) {
				t.Errorf("%x is %x", said, once)
			}
		}
		if at, what, of, skip, err := cutReadQuestion(said); err == nil {
			once := appendReadQuestion(nil, id, at, what, of, skip)[1:]
			if a, w, o, s, err := cutReadQuestion(once); err != nil || a != at || w != what || o != of || s != skip {
				t.Errorf("%x is %x", said, once)
			}
		}
		if fresh, subject, request, err := cutViewQuestion(said, id); err == nil {
			once := appendViewQuestion(nil, id, fresh, subject, request)[1:]
			if _, s, r, err := cutViewQuestion(once, id); err != nil || s != subject || r != request {
				t.Errorf("%x is %x", said, once)
			}
		}
	})
}
