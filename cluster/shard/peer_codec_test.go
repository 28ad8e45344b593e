package shard

import (
	"bytes"
	"reflect"
	"testing"

	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// The decoders accept or reject any input without panicking, and decoded requests and results survive a round trip.
func FuzzPeerCodec(f *testing.F) {
	const id = ShardID(1)
	key := record.Key{Subject: "9000000009", Table: record.Demographics, Rest: "r"}
	f.Add(appendResult(nil, record.Result{Index: 7, Conflict: &record.Conflict{CurrentVersion: 3}}))
	f.Add(appendReadRequest(nil, id, 9, 1, key, 2)[1:])
	selection := &record.Selection{Table: record.Pointers, Backfill: "b", Labels: [][]record.Label{{1, 2}, nil}}
	for _, hint := range []*prefetch.Hint{
		nil, {Keys: []record.Key{key}, Tables: []record.Table{record.Pointers}},
		{Selection: selection}, {Links: []prefetch.Link{{From: 1, To: 2, Member: "m", Suffix: "s"}}},
	} {
		req := viewRequest{Freshness{Level: Bounded, MaxAge: 5}, key.Subject, hint, record.RequestID{1}}
		f.Add(appendViewRequest(nil, id, req)[1:])
	}
	f.Add(appendBundle([]byte{1, 2, 3}, bundle{Complete: true, Records: []record.Record{{Key: key, Version: 1, Body: []byte("{}")}}}))
	f.Add(appendSearchResult(nil, SearchResult{TooMany: true, Position: Position{}.With(LogPosition{id, 1, 2})}))
	f.Fuzz(func(t *testing.T, resp []byte) {
		_, _, _, _ = decodeViewResponse(resp, id, key.Subject)
		_, _ = decodeSearchResult(resp)
		_, _, _ = decodeVisibleReport(resp)
		if result, err := decodeResult(resp); err == nil {
			once := appendResult(nil, result)
			if again, err := decodeResult(once); err != nil || !bytes.Equal(appendResult(nil, again), once) {
				t.Errorf("%x is %x", resp, once)
			}
		}
		if at, what, of, skip, err := decodeReadRequest(resp); err == nil {
			once := appendReadRequest(nil, id, at, what, of, skip)[1:]
			if a, w, o, s, err := decodeReadRequest(once); err != nil || a != at || w != what || o != of || s != skip {
				t.Errorf("%x is %x", resp, once)
			}
		}
		for _, kind := range []byte{CallView, CallHintedView} {
			if req, err := decodeViewRequest(resp, id, kind); err == nil {
				once := appendViewRequest(nil, id, req)[1:]
				if again, err := decodeViewRequest(once, id, kind); err != nil || !reflect.DeepEqual(again, req) {
					t.Errorf("%x is %x", resp, once)
				}
			}
		}
	})
}
