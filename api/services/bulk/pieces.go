package bulk

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/klauspost/compress/zstd"

	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

const (
	// fileResources limits the resources in a file or segment.
	fileResources = 100_000
	// frameBytes is the input size of a zstd frame, and pieceBytes the compressed size of a stored record.
	frameBytes, pieceBytes = 128 << 10, 256 << 10
)

// The lists of a manifest. The names are persisted and must not change.
const outputList, deletedList, outcomeList = "output", "deleted", "outcome"

// tallyList marks the segment with a clinical audit's counts, which is in no manifest.
const tallyList = "tally"

// segment describes one turn's output of one resource type. Its concatenated pieces form a zstd stream.
type segment struct {
	List    string `json:"list"`
	Type    string `json:"type"`
	Subject string `json:"subject"`
	Pieces  int    `json:"pieces"`
	Count   int    `json:"count"`
	Bytes   int64  `json:"bytes"`
	// Columns is set only for Parquet exports.
	Columns columns `json:"columns,omitempty"`
	// TooManyColumns and PathTooLong are set if the lines have values that Columns omits for that reason.
	TooManyColumns bool `json:"tooManyColumns,omitempty"`
	PathTooLong    bool `json:"pathTooLong,omitempty"`
}

func (s segment) pieceKey(n int) record.Key {
	return record.Key{Subject: record.Subject(s.Subject), Table: record.BulkPieces, Rest: fmt.Sprintf("%06d", n)}
}

func (s segment) remove(ctx context.Context, env *service.Env) error {
	return env.Store.Update(ctx, record.Subject(s.Subject), txn.Repeatable(func(tx *txn.Tx) error {
		for n := range s.Pieces {
			tx.BlindDelete(s.pieceKey(n))
		}
		return nil
	}))
}

// newEncoder returns the encoder of one node, which allocates its buffers on first use. It has a channel, so the
// simulated clusters of one process cannot share it.
func newEncoder() *zstd.Encoder {
	e, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20)) // the options are valid
	return e
}

// writer writes the segments of one turn. Its subjects are unique, so two nodes that run the same turn cannot mix their
// pieces.
type writer struct {
	env      *service.Env
	encoder  *zstd.Encoder
	name     string
	parquet  bool
	expires  time.Time
	segments []*openSegment
	bytes    int64
}

// openSegment is a segment with its buffered lines and compressed frames.
type openSegment struct {
	segment
	lines, frames []byte
}

func (s *server) newWriter(j jobState, o order) (*writer, error) {
	name, err := service.NewUUID(s.env.Random)
	return &writer{env: s.env, encoder: s.encoder, name: "bulk/" + name, parquet: o.Parquet,
		expires: j.Began.Add(runTime + keepTime + time.Hour)}, err
}

// add adds a line.
func (w *writer) add(list, resourceType string, line []byte) {
	var to *openSegment
	for _, s := range w.segments {
		if s.List == list && s.Type == resourceType && s.Count < fileResources {
			to = s
		}
	}
	if to == nil {
		to = &openSegment{segment: segment{List: list, Type: resourceType, Subject: fmt.Sprint(w.name, "/", len(w.segments))}}
		w.segments = append(w.segments, to)
	}
	if bytes.IndexByte(line, '\n') >= 0 { // in JSON, a raw newline is only white space
		line = bytes.ReplaceAll(line, []byte("\n"), []byte(" "))
	}
	if w.parquet && list == outputList {
		to.addColumns(line)
	}
	to.lines = append(append(to.lines, line...), '\n')
	to.Count, to.Bytes, w.bytes = to.Count+1, to.Bytes+int64(len(line))+1, w.bytes+int64(len(line))+1
	if len(to.lines) >= frameBytes {
		to.compress(w.encoder)
	}
}

func (s *openSegment) compress(encoder *zstd.Encoder) {
	s.frames, s.lines = encoder.EncodeAll(s.lines, s.frames), s.lines[:0]
}

// store writes the full pieces and, if all is set, the remainder.
func (w *writer) store(ctx context.Context, all bool) error {
	for _, s := range w.segments {
		if all && len(s.lines) > 0 {
			s.compress(w.encoder)
		}
		for len(s.frames) >= pieceBytes || all && len(s.frames) > 0 {
			n := min(len(s.frames), pieceBytes)
			write := record.Write{Key: s.pieceKey(s.Pieces), Version: 1, Body: s.frames[:n:n], Postings: []record.Posting{record.Due(w.expires)}}
			err := w.env.Store.Update(ctx, write.Key.Subject, txn.Repeatable(func(tx *txn.Tx) error {
				tx.BlindWrite(write)
				return nil
			}))
			if err != nil {
				return err
			}
			s.Pieces, s.frames = s.Pieces+1, s.frames[n:]
		}
	}
	return nil
}

// pieceReader reads the pieces of some segments, one at a time.
type pieceReader struct {
	ctx      context.Context
	view     people.ViewFunc
	segments []segment
	next     int
	held     []byte
}

// Read implements io.Reader.
func (p *pieceReader) Read(b []byte) (int, error) {
	for len(p.held) == 0 {
		if len(p.segments) == 0 {
			return 0, io.EOF
		}
		key := p.segments[0].pieceKey(p.next)
		err := p.view(p.ctx, key.Subject, func(r record.Reader) error {
			rec, found, err := r.Get(key)
			p.held = bytes.Clone(rec.Body)
			if err == nil && !found {
				return notFound("file any more")
			}
			return err
		})
		if err != nil {
			return 0, err
		}
		if p.next++; p.next == p.segments[0].Pieces {
			p.segments, p.next = p.segments[1:], 0
		}
	}
	n := copy(b, p.held)
	p.held = p.held[n:]
	return n, nil
}
