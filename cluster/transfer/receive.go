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

// receiveSession is the receiver's side of one connection. A separate goroutine reads from it, so that the source does not
// mistake a slow disk for a dead connection. Others check the parts, and the caller's goroutine stores them. The window
// bounds the buffered data.
type receiveSession struct {
	*pullState
	line *frameConn
	// window is the maximum number of parts that are requested but not yet stored.
	window  int
	parts   chan receivedPart
	checked chan checkedPart
}

// checkedPart is the result of checking a received part of the given size.
type checkedPart struct {
	part  storage.CheckedPart
	bytes int
	err   error
}

type receivedPart struct {
	number  int
	content []byte
}

// connect pulls over one connection. It returns nil once all parts are stored.
func (p *pullState) connect(ctx context.Context) error {
	p.state.Connections++
	conn, err := p.dial(ctx, request{p.request.Shard, p.request.MinIndex}.encode())
	if err != nil {
		return fmt.Errorf("%w: %w", ErrLost, err)
	}
	caller := ctx
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	l := newFrameConn(conn, p.request.Timing, p.request.Clock)
	var all group
	defer all.Wait()
	defer func() { _ = conn.Close() }()
	defer end(nil)
	all.start(end, func() error { l.sendKeepalives(ctx); return nil })
	if err := p.begin(l); err != nil {
		return err
	}
	l.stallTimeout = p.request.Timing.StallTimeout // not applied to the manifest, which needs a full scan
	if p.request.IsSlow != nil {
		l.meter = &rateMeter{isSlow: p.request.IsSlow}
	}
	p.report(p.state)
	cores := workers(p.request.Cores)
	r := &receiveSession{pullState: p, line: l, window: cores + inTransit, checked: make(chan checkedPart)}
	r.parts = make(chan receivedPart, r.window)
	all.start(end, r.readParts)
	for range cores {
		all.Go(func() { r.checkParts(ctx) })
	}
	return r.fetch(ctx, caller)
}

// begin reads the manifest and starts or resumes the import.
func (p *pullState) begin(l *frameConn) error {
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
	case m.Index < p.request.MinIndex:
		return &RemoteError{Reason: ErrBehind, Index: m.Index}
	case p.importer != nil && bytes.Equal(encoded, p.encoded):
		return nil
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
	for added := 0; added < len(missing); added++ {
		if caller.Err() != nil {
			return context.Cause(caller)
		}
		for ; asked < min(added+r.window, len(missing)); asked++ {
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
			part, err := r.importer.Check(received.number, received.content, func(int) error { return pace(ctx) })
			if pace(ctx) != nil {
				return // an interrupted check says nothing about the part or the disk
			}
			select {
			case r.checked <- checkedPart{part, len(received.content), err}:
			case <-ctx.Done():
			}
		case <-ctx.Done():
			return
		}
	}
}

// add stores a part that has passed its check.
func (r *receiveSession) add(checked checkedPart) error {
	if r.request.HasRoom != nil && !r.request.HasRoom() {
		return localError{storage.ErrNoSpace}
	}
	err := checked.err
	if err == nil {
		err = r.importer.AddChecked(checked.part)
	}
	if errors.Is(err, storage.ErrPart) {
		r.damaged++
		return fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	if err != nil {
		return localError{err}
	}
	r.damaged = 0
	r.state.Received += uint64(checked.bytes)
	r.updateProgress()
	r.report(r.state)
	return nil
}

// readParts reads parts until the connection ends. The channel holds a full window, so an overflow is a protocol violation.
func (r *receiveSession) readParts() error {
	for {
		k, body, err := r.line.read()
		switch {
		case err != nil:
			return err
		case k == kindDone:
			return errDone
		}
		var numbers [2]uint64
		rest, ok := decodeUvarints(body, numbers[:])
		if k != kindPart || !ok || len(rest) > 0 || numbers[0] >= uint64(len(r.manifest.Parts)) {
			return fmt.Errorf("%w: frame of kind %d for a part", ErrProtocol, k)
		}
		// Apart from a table's fixed blocks, storage overhead is smaller than the keys and values.
		limit := min(maxPartBytes, 2*r.manifest.Parts[numbers[0]].Bytes+1<<20)
		content, err := r.line.readMessage(numbers[1], limit)
		if err != nil {
			return err
		}
		select {
		case r.parts <- receivedPart{int(numbers[0]), content}:
		default:
			return fmt.Errorf("%w: more parts than were asked for", ErrProtocol)
		}
	}
}
