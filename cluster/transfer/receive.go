package transfer

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"vertebra/consensus/pacing"
	"vertebra/storage"
)

// receiveSession is the receiver's side of one connection. One goroutine reads from it and writes the parts to
// temporary files. Others sync and check them, so that the source does not mistake a slow disk for a dead connection.
// The caller's goroutine adds them to the import.
type receiveSession struct {
	*pullState
	line *frameConn
	// window is the number of parts that are requested but not yet stored, unless they are small tables.
	window         int
	parts, checked chan receivedPart
	// arriving receives how much has arrived of a large part.
	arriving chan uint64
	// staged has every part of the connection. It belongs to the reading goroutine until that ends.
	staged []*storage.StagedPart
}

// receivedPart is a part with its size on the wire, and later the result of its check.
type receivedPart struct {
	*storage.StagedPart
	bytes uint64
	err   error
}

// reportBytes is how much of a part arrives between two reports of progress.
const reportBytes = 1 << 20

// connect pulls over one connection. It returns nil once all parts are stored.
func (p *pullState) connect(ctx context.Context) error {
	p.state.Connections++
	asked := request{shard: p.request.Shard, atLeast: p.request.MinIndex}
	asked.layers = p.request.Layers != nil && p.request.Layers()
	conn, err := p.dial(ctx, asked.encode())
	if err != nil {
		return fmt.Errorf("%w: %w", ErrLost, err)
	}
	caller := ctx
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	l := newFrameConn(conn, p.request.Timing, p.request.Clock)
	r := &receiveSession{pullState: p, line: l, checked: make(chan receivedPart), arriving: make(chan uint64, 1)}
	defer r.discardStaged()
	var all group
	defer all.Wait()
	defer func() { _ = conn.Close() }()
	defer end(nil)
	all.start(end, func() error { l.sendKeepalives(ctx); return nil })
	if err := p.begin(ctx, l, asked); err != nil {
		return err
	}
	l.stallTimeout = p.request.Timing.StallTimeout // not applied to the manifest, which needs a full scan
	if p.request.IsSlow != nil {
		l.meter = &rateMeter{isSlow: p.request.IsSlow}
	}
	p.report(p.state)
	cores := workers(p.request.Cores)
	r.window = cores + inTransit
	r.parts = make(chan receivedPart, maxWantedTables)
	all.start(end, r.readParts)
	for range cores {
		all.Go(func() { r.checkParts(ctx) })
	}
	return r.fetch(ctx, caller)
}

// discardStaged removes the parts that were not stored. The connection's goroutines must have ended.
func (r *receiveSession) discardStaged() {
	for _, part := range r.staged {
		part.Discard()
	}
}

// begin reads the manifest and starts or resumes the import.
func (p *pullState) begin(ctx context.Context, l *frameConn, asked request) error {
	k, body, err := l.read()
	if err != nil {
		return err
	}
	var size [1]uint64
	if rest, ok := decodeUvarints(body, size[:]); k != kindManifest || !ok || len(rest) > 0 {
		return fmt.Errorf("%w: frame of kind %d for a manifest", ErrProtocol, k)
	}
	encoded, err := l.readMessage(size[0], maxManifestBytes)
	if err != nil {
		return err
	}
	m, err := unsealManifest(encoded)
	switch {
	case err != nil:
		return err
	case m.Shard != p.request.Shard:
		return fmt.Errorf("%w: manifest of shard %d", ErrProtocol, m.Shard)
	case m.Layered && !asked.layers:
		return fmt.Errorf("%w: layers in place of a snapshot", ErrProtocol)
	case m.Index < p.request.MinIndex:
		return &RemoteError{Reason: ErrBehind, Index: m.Index}
	case p.importer != nil && bytes.Equal(encoded, p.encoded):
		return nil
	}
	if p.request.Admit != nil {
		if err := p.request.Admit(ctx, &m); err != nil {
			return err
		}
	}
	importer, err := p.store.Import(m)
	if errors.Is(err, storage.ErrBeforeSplit) { // force the source to take a newer snapshot
		p.request.MinIndex = m.Index + 1
		return &RemoteError{Reason: ErrBehind, Index: m.Index}
	}
	if err != nil {
		return localError{err}
	}
	p.importer, p.manifest, p.encoded = importer, m, encoded
	p.updateProgress()
	return nil
}

// updateProgress recomputes the progress from the importer's state.
func (p *pullState) updateProgress() {
	parts := p.manifest.Parts
	p.state.Index, p.state.Parts, p.state.PartsTotal = p.manifest.Index, len(parts), len(parts)
	p.state.Bytes, p.state.BytesTotal = p.manifest.Bytes(), p.manifest.Bytes()
	for _, missing := range p.importer.Missing() {
		p.state.Parts--
		p.state.Bytes -= parts[missing].Bytes
	}
}

// fetch requests the missing parts, up to a window ahead, and imports them. It checks the caller's context before each
// part because select picks randomly among ready cases, which would let a cancelled pull occasionally succeed.
func (r *receiveSession) fetch(ctx, caller context.Context) error {
	missing := r.importer.Missing()
	asked := 0
	for added := 0; added < len(missing); {
		if caller.Err() != nil {
			return context.Cause(caller)
		}
		for ; asked < len(missing) && r.fitsWindow(missing[added:asked+1]); asked++ {
			if err := r.line.write(kindWant, binary.AppendUvarint(nil, uint64(missing[asked]))); err != nil {
				r.awaitEnd(ctx) // the source's error explains more than the failed write
				return errors.Join(context.Cause(ctx), err)
			}
		}
		select {
		case part := <-r.checked:
			if err := r.add(part); err != nil {
				return err
			}
			added++
		case bytes := <-r.arriving:
			r.state.Arriving = max(r.state.Arriving, bytes)
			r.report(r.state)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	if missing := r.importer.Missing(); len(missing) > 0 {
		return fmt.Errorf("%w: %d parts came in place of others", ErrProtocol, len(missing))
	}
	// Let the source close its snapshot. The pull succeeds even if this frame is lost.
	if r.line.write(kindDone, nil) == nil {
		r.awaitEnd(ctx)
	}
	return nil
}

// fitsWindow reports whether the given parts may be outstanding together.
func (r *receiveSession) fitsWindow(parts []int) bool {
	if len(parts) <= r.window {
		return true
	}
	var bytes uint64
	for _, n := range parts {
		bytes += r.manifest.Parts[n].Bytes
	}
	return r.manifest.Layered && len(parts) <= maxWantedTables && bytes <= smallTablesBytes
}

// awaitEnd waits a while for the source to end the connection.
func (r *receiveSession) awaitEnd(ctx context.Context) {
	pacing.SleepOn(ctx, r.request.Clock, r.request.Timing.KeepaliveInterval)
}

// checkParts checks received parts until ctx is done.
func (r *receiveSession) checkParts(ctx context.Context) {
	for {
		select {
		case received := <-r.parts:
			pace := r.request.NewPace()
			received.err = received.Check(func(int) error { return pace(ctx) })
			if pace(ctx) != nil {
				return // an interrupted check says nothing about the part or the disk
			}
			select {
			case r.checked <- received:
			case <-ctx.Done():
			}
		case <-ctx.Done():
			return
		}
	}
}

// add stores a part that has passed its check.
func (r *receiveSession) add(checked receivedPart) error {
	if r.request.HasRoom != nil && !r.request.HasRoom() {
		return localError{storage.ErrNoSpace}
	}
	err := checked.err
	if err == nil {
		err = checked.Keep()
	}
	if errors.Is(err, storage.ErrPart) {
		r.damaged++
		return fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	if err != nil {
		return localError{err}
	}
	r.damaged = 0
	r.state.Received, r.state.Arriving = r.state.Received+checked.bytes, 0
	r.updateProgress()
	r.report(r.state)
	return nil
}

// readParts reads parts until the connection ends. The channel holds any window, so an overflow is a protocol violation.
func (r *receiveSession) readParts() error {
	for {
		k, body, err := r.line.read()
		switch {
		case err != nil:
			return err
		case k == kindDone:
			return errDone
		}
		part, err := r.readPart(k, body)
		if err != nil {
			return err
		}
		select {
		case r.parts <- part:
		default:
			return fmt.Errorf("%w: more parts than were asked for", ErrProtocol)
		}
	}
}

// readPart writes the part that begins with the given frame to a temporary file.
func (r *receiveSession) readPart(k kind, head []byte) (part receivedPart, err error) {
	expected, fields := kindPart, make([]uint64, 2) // the number and the size
	if r.manifest.Layered {
		expected, fields = kindTable, fields[:1]
	}
	rest, ok := decodeUvarints(head, fields)
	if k != expected || !ok || len(rest) > 0 || fields[0] >= uint64(len(r.manifest.Parts)) {
		return part, fmt.Errorf("%w: frame of kind %d for a part", ErrProtocol, k)
	}
	part.StagedPart, err = r.importer.Stage(int(fields[0]))
	if err != nil {
		return part, localError{err}
	}
	r.staged = append(r.staged, part.StagedPart)
	write := func(chunk []byte) error {
		if err := part.Append(chunk); err != nil {
			return localError{err}
		}
		part.bytes += uint64(len(chunk))
		if part.bytes%reportBytes < uint64(len(chunk)) {
			select {
			case r.arriving <- part.bytes:
			default:
			}
		}
		return nil
	}
	if r.manifest.Layered {
		err = r.line.readToEnd(maxTableBytes, write)
	} else {
		// Apart from a table's fixed blocks, storage overhead is smaller than the keys and values.
		err = r.line.readSized(fields[1], min(maxPartBytes, 2*r.manifest.Parts[fields[0]].Bytes+1<<20), write)
	}
	return part, err
}
