package transfer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"vertebra/consensus/pacing"
)

// serveSession is the source's side of one connection. Separate goroutines read requests, build parts, send parts, send
// keepalives and watch for a hung disk. Building therefore overlaps with sending, and requests are always read
// promptly. The parts of layers are not built in advance: the sender streams each from its table.
type serveSession struct {
	source *Source
	line   *frameConn
	held   *sharedSnapshot
	wanted chan int
	made   chan madePart
}

type madePart struct {
	number  int
	content []byte
}

// errDone signals that a pull completed successfully.
var errDone = errors.New("transfer: done")

// run serves the pull and returns after all of its goroutines have exited.
func (s *serveSession) run(ctx context.Context) error {
	ctx, end := context.WithCancelCause(ctx)
	var all group
	all.start(end, func() error { return s.readRequests() })
	if s.held.layers == nil {
		all.start(end, func() error { return s.buildParts(ctx, func(build func() error) { all.start(end, build) }) })
	}
	all.start(end, func() error { return s.sendParts(ctx) })
	all.start(end, func() error { s.line.sendKeepalives(ctx); return nil })
	all.start(end, func() error {
		// Fail the pull if a disk read hangs, so that the receiver can try another source.
		timing := s.source.config.Timing
		for {
			if s.held.longestRead() > timing.IOTimeout {
				return ErrStalled
			}
			if !pacing.SleepOn(ctx, s.source.config.Clock, timing.KeepaliveInterval) {
				return nil
			}
		}
	})
	<-ctx.Done()
	err := context.Cause(ctx)
	if errors.Is(err, errDone) {
		_ = s.line.write(kindDone, nil)
		_ = s.line.conn.Close()
	} else {
		s.line.closeWithError(err)
	}
	all.Wait()
	return err
}

// readRequests reads the receiver's requests. It never blocks on the other goroutines: too many outstanding requests are a
// protocol violation.
func (s *serveSession) readRequests() error {
	defer close(s.wanted)
	for {
		k, body, err := s.line.read()
		switch {
		case err != nil:
			return err
		case k == kindDone:
			return errDone
		case k != kindWant:
			return fmt.Errorf("%w: frame of kind %d from a receiver", ErrProtocol, k)
		}
		number, n := binary.Uvarint(body)
		if n != len(body) || number > 1<<31-1 {
			return fmt.Errorf("%w: part's number", ErrProtocol)
		}
		select {
		case s.wanted <- int(number):
		default:
			return fmt.Errorf("%w: more than %d parts asked for", ErrProtocol, cap(s.wanted))
		}
	}
}

// buildParts calls start with a function that builds each requested part, staying one part for each core ahead of the
// sender. Parts may finish in any order.
func (s *serveSession) buildParts(ctx context.Context, start func(func() error)) error {
	select {
	case <-s.held.manifestReady:
	case <-ctx.Done():
		return nil
	}
	if s.held.err != nil {
		return s.held.err
	}
	building, handedOver := 0, make(chan struct{}, maxWanted)
	for number := range s.wanted {
		for ; building >= workers(s.source.config.Cores); building-- {
			select {
			case <-handedOver:
			case <-ctx.Done():
				return nil
			}
		}
		building++
		start(func() error {
			content, err := s.held.part(ctx, number)
			if err != nil {
				return err
			}
			select {
			case s.made <- madePart{number, content}:
				handedOver <- struct{}{}
			case <-ctx.Done():
			}
			return nil
		})
	}
	return nil
}

// sendParts sends the manifest and then each part as it is built.
func (s *serveSession) sendParts(ctx context.Context) error {
	pace := func(bytes int) error { return s.source.config.WaitToSend(ctx, bytes) }
	select {
	case <-s.held.manifestReady:
	case <-ctx.Done():
		return nil
	}
	if s.held.err != nil {
		return s.held.err
	}
	if err := s.line.send(kindManifest, nil, s.held.manifest, pace); err != nil {
		return err
	}
	if s.held.layers != nil {
		return s.streamTables(ctx, pace)
	}
	for {
		select {
		case p := <-s.made:
			head := binary.AppendUvarint(nil, uint64(p.number))
			if err := s.line.send(kindPart, head, p.content, pace); err != nil {
				return err
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// streamTables sends each requested part of layers while it reads its table.
func (s *serveSession) streamTables(ctx context.Context, pace func(bytes int) error) error {
	for number := range s.wanted {
		if err := s.line.write(kindTable, binary.AppendUvarint(nil, uint64(number))); err != nil {
			return err
		}
		if err := s.held.stream(ctx, number, func(piece []byte) error { return s.line.sendChunks(piece, pace) }); err != nil {
			return err
		}
		if err := s.line.write(kindEnd, nil); err != nil {
			return err
		}
	}
	return nil
}
