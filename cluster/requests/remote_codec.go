package requests

import (
	"encoding/binary"
	"slices"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// decoder decodes the messages that this file encodes.
type decoder struct{ record.Decoder }

func (c *decoder) key(subject record.Subject) record.Key {
	return record.Key{Subject: subject, Table: record.Table(c.Byte()), Rest: string(c.Bytes())}
}

// place decodes a generation and a log index.
func (c *decoder) place(id base.ShardID) base.LogPosition {
	return base.LogPosition{Shard: id, Generation: uint32(c.Uvarint()), Index: c.Uvarint()}
}

func (c *decoder) end() error {
	if c.Bad || len(c.Rest) > 0 {
		return rpc.ErrPeerCodec
	}
	return nil
}

func appendKey(b []byte, k record.Key) []byte {
	return record.AppendBytes(append(b, byte(k.Table)), k.Rest)
}

// A request starts with the shard ID, which the dispatcher strips before it calls a decoder.

// The byte that holds the level also holds the scope, from scopeShift upwards.
const scopeShift = 6

func appendFreshness(b []byte, id base.ShardID, f freshness) []byte {
	b = append(b, byte(f.Level)|byte(f.scope)<<scopeShift)
	b = binary.AppendVarint(b, int64(f.MaxAge))
	at := f.Position.Of(id)
	b = binary.AppendUvarint(b, uint64(at.Generation))
	return binary.AppendUvarint(b, at.Index)
}

func (c *decoder) freshness(id base.ShardID) freshness {
	packed := c.Byte()
	f := freshness{
		Freshness: base.Freshness{Level: base.Level(packed & (1<<scopeShift - 1)), MaxAge: time.Duration(c.Varint())},
		scope:     scope(packed >> scopeShift),
	}
	if at := c.place(id); at.Index > 0 {
		f.Position = base.Position{}.With(at)
	}
	if f.Level > base.Positioned || f.scope > scopeConflicts {
		c.Bad = true
	}
	return f
}

// appendSkipped appends the subjects that a leased reader did not wait for, if the request asked for them.
func appendSkipped(b []byte, f freshness, skipped subjectSet) []byte {
	if f.scope != scopeConflicts {
		return b
	}
	b = binary.AppendUvarint(b, uint64(len(skipped)))
	for _, subject := range skipped {
		b = record.AppendBytes(b, subject)
	}
	return b
}

// cutSkipped removes what appendSkipped wrote from the start of a response.
func cutSkipped(b []byte, f freshness) (skipped subjectSet, rest []byte, err error) {
	if f.scope != scopeConflicts {
		return nil, b, nil
	}
	c := decoder{record.Decoder{Rest: b}}
	var subjects []record.Subject
	for n := c.Uvarint(); n > 0 && !c.Bad; n-- {
		subjects = append(subjects, record.Subject(c.Bytes()))
	}
	if c.Bad {
		return nil, nil, rpc.ErrPeerCodec
	}
	return newSubjectSet(subjects), c.Rest, nil
}

// viewRequest is the request of a CallView or, if hint is set, of a CallHintedView.
type viewRequest struct {
	freshness freshness
	subject   record.Subject
	hint      *prefetch.Hint
	request   record.RequestID
}

func appendViewRequest(b []byte, id base.ShardID, req viewRequest) []byte {
	b = binary.AppendUvarint(b, uint64(id))
	b = appendFreshness(b, id, req.freshness)
	b = record.AppendBytes(b, req.subject)
	if req.hint != nil {
		b = appendHint(b, req.hint)
	}
	return append(b, req.request[:]...)
}

func decodeViewRequest(b []byte, id base.ShardID, kind byte) (viewRequest, error) {
	c := decoder{record.Decoder{Rest: b}}
	req := viewRequest{freshness: c.freshness(id), subject: record.Subject(c.Bytes())}
	if kind == rpc.CallHintedView {
		req.hint = c.hint()
		if len(c.Rest) > len(req.request) {
			c.hintExtension(req.hint)
		}
	}
	if len(c.Rest) != len(req.request) {
		return req, rpc.ErrPeerCodec
	}
	copy(req.request[:], c.Rest)
	c.Rest = nil
	return req, c.end()
}

func appendHint(b []byte, h *prefetch.Hint) []byte {
	b = binary.AppendUvarint(b, uint64(len(h.Keys)))
	for _, key := range h.Keys {
		b = appendKey(b, key)
	}
	b = binary.AppendUvarint(b, uint64(len(h.Tables)))
	for _, table := range h.Tables {
		b = append(b, byte(table))
	}
	if h.Selection == nil && len(h.Links) == 0 && !h.OnlyKeys {
		return b
	}
	b = binary.AppendUvarint(b, uint64(len(h.Links)))
	for _, link := range h.Links {
		b = append(b, byte(link.From), byte(link.To))
		b = record.AppendBytes(record.AppendBytes(b, link.Member), link.Suffix)
	}
	var flags byte
	if h.OnlyKeys {
		flags |= hintOnlyKeys
	}
	if h.Selection == nil {
		return append(b, flags)
	}
	return appendSelection(append(b, flags|hintHasSelection), h.Selection)
}

// The flags that follow the links of a hint.
const (
	hintHasSelection byte = 1 << iota
	hintOnlyKeys
)

// hintExtension decodes a hint's links, flags and selection.
func (c *decoder) hintExtension(h *prefetch.Hint) {
	for n := c.Uvarint(); n > 0 && !c.Bad; n-- {
		link := prefetch.Link{From: record.Table(c.Byte()), To: record.Table(c.Byte())}
		link.Member = string(c.Bytes())
		link.Suffix = string(c.Bytes())
		h.Links = append(h.Links, link)
	}
	flags := c.Byte()
	h.OnlyKeys = flags&hintOnlyKeys != 0
	if flags&hintHasSelection != 0 {
		h.Selection = c.selection()
	}
}

func appendSelection(b []byte, s *record.Selection) []byte {
	b = record.AppendBytes(append(b, byte(s.Table)), s.Backfill)
	b = binary.AppendUvarint(b, uint64(len(s.Labels)))
	for _, allowed := range s.Labels {
		b = binary.AppendUvarint(b, uint64(len(allowed)))
		for _, label := range allowed {
			b = binary.AppendUvarint(b, uint64(label))
		}
	}
	return b
}

func (c *decoder) selection() *record.Selection {
	s := &record.Selection{Table: record.Table(c.Byte()), Backfill: string(c.Bytes())}
	for n := c.Uvarint(); n > 0 && !c.Bad; n-- {
		var allowed []record.Label
		for k := c.Uvarint(); k > 0 && !c.Bad; k-- {
			allowed = append(allowed, record.Label(c.Uvarint()))
		}
		s.Labels = append(s.Labels, allowed)
	}
	return s
}

func (c *decoder) hint() *prefetch.Hint {
	h := &prefetch.Hint{}
	for n := c.Uvarint(); n > 0 && !c.Bad; n-- {
		h.Keys = append(h.Keys, c.key(""))
	}
	for n := c.Uvarint(); n > 0 && !c.Bad; n-- {
		h.Tables = append(h.Tables, record.Table(c.Byte()))
	}
	return h
}

func decodeViewResponse(b []byte, id base.ShardID, subject record.Subject) (base.LogPosition, time.Duration, bundle, error) {
	c := decoder{record.Decoder{Rest: b}}
	place := c.place(id)
	age := time.Duration(c.Varint())
	found, err := decodeBundle(c.Rest, subject)
	if c.Bad {
		err = rpc.ErrPeerCodec
	}
	return place, age, found, err
}

func appendReadRequest(b []byte, id base.ShardID, at uint64, what byte, key record.Key, skip int) []byte {
	b = binary.AppendUvarint(b, uint64(id))
	b = append(binary.AppendUvarint(b, at), what)
	b = appendKey(record.AppendBytes(b, key.Subject), key)
	return binary.AppendUvarint(b, uint64(skip))
}

func decodeReadRequest(b []byte) (at uint64, what byte, key record.Key, skip int, err error) {
	c := decoder{record.Decoder{Rest: b}}
	at, what = c.Uvarint(), c.Byte()
	key = c.key(record.Subject(c.Bytes()))
	skip = int(min(c.Uvarint(), 1<<31))
	return at, what, key, skip, c.end()
}

// The flags of a bundle.
const (
	bundleComplete byte = 1 << iota
	bundleOutcome
	bundlePartial
	// bundleInherited means that each record ends in a byte for Record.Inherited.
	bundleInherited
)

func appendBundle(b []byte, found bundle) []byte {
	var flags byte
	if found.Complete {
		flags |= bundleComplete
	}
	if found.outcome != nil {
		flags |= bundleOutcome
	}
	if len(found.Partial) > 0 {
		flags |= bundlePartial
	}
	if slices.ContainsFunc(found.Records, func(r record.Record) bool { return r.Inherited }) {
		flags |= bundleInherited
	}
	b = append(b, flags)
	if len(found.Partial) > 0 {
		b = record.AppendBytes(b, found.Partial)
	}
	if found.outcome != nil {
		b = binary.AppendUvarint(b, found.index)
		b = record.AppendBytes(b, found.outcome.AppendBinary(nil))
	}
	b = binary.AppendUvarint(b, uint64(len(found.Records)))
	for i := range found.Records {
		r := &found.Records[i]
		b = appendKey(b, r.Key)
		b = binary.AppendUvarint(b, r.Version)
		b = binary.AppendUvarint(b, r.Index)
		b = binary.AppendVarint(b, r.Time)
		b = record.AppendBytes(record.AppendBytes(b, r.Attributes), r.Body)
		switch {
		case r.Inherited:
			b = append(b, 1)
		case flags&bundleInherited != 0:
			b = append(b, 0)
		}
	}
	return b
}

// decodeBundle decodes the records of one subject. They alias b.
func decodeBundle(b []byte, subject record.Subject) (found bundle, err error) {
	c := decoder{record.Decoder{Rest: b}}
	flags := c.Byte()
	found.Complete = flags&bundleComplete != 0
	if flags&bundlePartial != 0 {
		found.Partial = c.Bytes()
	}
	if flags&bundleOutcome != 0 {
		found.index = c.Uvarint()
		outcome, err := record.DecodeOutcome(c.Bytes())
		if err != nil {
			return found, rpc.ErrPeerCodec
		}
		found.outcome = &outcome
	}
	for n := c.Uvarint(); n > 0 && !c.Bad; n-- {
		r := record.Record{Key: c.key(subject), Version: c.Uvarint(), Index: c.Uvarint(), Time: c.Varint()}
		r.Attributes, r.Body = c.Bytes(), c.Bytes()
		r.Inherited = flags&bundleInherited != 0 && c.Byte() != 0
		found.Records = append(found.Records, r)
	}
	return found, c.end()
}
