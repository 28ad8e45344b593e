package storage

import (
	"context"

	"golang.org/x/sync/errgroup"

	"vertebra/storage/record"
)

// The reader of EachPart may be chunksAhead chunks of about chunkBytes ahead of the builder.
const chunkBytes, chunksAhead = 256 << 10, 16

// chunk is a series of keys and values, each with its length. If ends is set, it is the last of that part.
type chunk struct {
	pairs []byte
	ends  *PartInfo
}

// builtPart is a part that is ready for [Importer.Add].
type builtPart struct {
	info    PartInfo
	content []byte
}

// EachPart builds all parts in order, passes each to put, and returns the manifest. It reads the shard once, where
// Manifest and Part together read it twice. put must not call the snapshot.
//
// Reading, building and put each have a goroutine, because one core cannot do all three at the usual copy rate. Pace is
// therefore called concurrently with put.
func (s *Snapshot) EachPart(put func(number int, info PartInfo, part []byte) error) (Manifest, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	stages, ctx := errgroup.WithContext(context.Background())
	chunks, parts := make(chan chunk, chunksAhead), make(chan builtPart)
	stages.Go(func() error {
		defer close(chunks)
		return s.readChunks(ctx, chunks)
	})
	stages.Go(func() error {
		defer close(parts)
		return s.buildParts(ctx, chunks, parts)
	})
	stages.Go(func() error {
		number := 0
		for part := range parts {
			if err := put(number, part.info, part.content); err != nil {
				return err
			}
			number++
		}
		return nil
	})
	if err := stages.Wait(); err != nil {
		return Manifest{}, err
	}
	return s.manifest, nil
}

// readChunks reads the shard and completes the manifest.
func (s *Snapshot) readChunks(ctx context.Context, to chan<- chunk) error {
	var pairs []byte
	flush := func(ends *PartInfo) error {
		full := chunk{pairs, ends}
		pairs = make([]byte, 0, len(pairs)+len(pairs)/8)
		return sendOrStop(ctx, to, full)
	}
	add := func(kv pair) error {
		if pairs = record.AppendBytes(record.AppendBytes(pairs, kv.key), kv.value); len(pairs) < chunkBytes {
			return nil
		}
		return flush(nil)
	}
	_, err := s.divide(add, func(info PartInfo) error { return flush(&info) })
	return err
}

// buildParts turns chunks into tables.
func (s *Snapshot) buildParts(ctx context.Context, from <-chan chunk, to chan<- builtPart) error {
	open := func() *tableWriter { return newOpenTableWriter(s.store.tables, s.store.state.FormatMajorVersion()) }
	w := open()
	defer func() { _, _ = w.close() }() // the last writer is empty, or its part has failed
	for c := range from {
		for d := (record.Decoder{Rest: c.pairs}); len(d.Rest) > 0; {
			if err := w.set(d.Bytes(), d.Bytes()); err != nil {
				return err
			}
		}
		if c.ends == nil {
			continue
		}
		w.replace(c.ends.span())
		table, err := w.close()
		w = open()
		if err == nil {
			err = sendOrStop(ctx, to, builtPart{*c.ends, appendChecksum(table)})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// sendOrStop sends v unless ctx ends first.
func sendOrStop[T any](ctx context.Context, to chan<- T, v T) error {
	if ctx.Err() == nil {
		select {
		case to <- v:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}
