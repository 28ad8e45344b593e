package requests

import (
	"reflect"
	"testing"

	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// The decoders accept or reject any input without panicking, and decoded requests survive a round trip.
func FuzzPeerCodec(f *testing.F) {
	const id = base.ShardID(1)
	key := record.Key{Subject: "9000000009", Table: record.Demographics, Rest: "r"}
	f.Add(appendReadRequest(nil, id, 9, 1, key, 2)[1:])
	selection := &record.Selection{Table: record.Pointers, Backfill: "b", Labels: [][]record.Label{{1, 2}, nil}}
	for _, hint := range []*prefetch.Hint{
		nil, {Keys: []record.Key{key}, Tables: []record.Table{record.Pointers}},
		{Keys: []record.Key{key}, OnlyKeys: true}, {Selection: selection}, {Links: []prefetch.Link{{From: 1, To: 2, Member: "m", Suffix: "s"}}},
	} {
		bounded := freshness{Freshness: base.Freshness{Level: base.Bounded, MaxAge: 5}}
		req := viewRequest{bounded, key.Subject, hint, record.RequestID{1}}
		f.Add(appendViewRequest(nil, id, req)[1:])
	}
	f.Add(appendBundle([]byte{1, 2, 3}, bundle{Complete: true, Records: []record.Record{{Key: key, Version: 1, Body: []byte("{}")}}}))
	at := base.Position{}.With(base.LogPosition{Shard: id, Generation: 1, Index: 2})
	f.Add(appendSearchResult(nil, SearchResult{TooMany: true, Position: at}))
	f.Fuzz(func(t *testing.T, resp []byte) {
		_, _, _, _ = decodeViewResponse(resp, id, key.Subject)
		_, _ = decodeSearchResult(resp, &prefetch.Hint{})
		if at, what, of, skip, err := decodeReadRequest(resp); err == nil {
			once := appendReadRequest(nil, id, at, what, of, skip)[1:]
			if a, w, o, s, err := decodeReadRequest(once); err != nil || a != at || w != what || o != of || s != skip {
				t.Errorf("%x is %x", resp, once)
			}
		}
		for _, kind := range []byte{rpc.CallView, rpc.CallHintedView} {
			if req, err := decodeViewRequest(resp, id, kind); err == nil {
				once := appendViewRequest(nil, id, req)[1:]
				if again, err := decodeViewRequest(once, id, kind); err != nil || !reflect.DeepEqual(again, req) {
					t.Errorf("%x is %x", resp, once)
				}
			}
		}
	})
}
