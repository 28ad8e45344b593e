package audit

import (
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"vertebra/storage/record"
)

// readBytes is how much of a segment is read at a time.
const readBytes = 1 << 20

// reader is the shipper's position in the log. Only one goroutine uses it.
type reader struct {
	segment uint64
	at      int64
	number  uint64 // of the last frame that was read
	seal    cipher.AEAD
	file    FileReader
}

// Unreadable is the Code of the placeholder entry that is shipped in place of a corrupt frame.
const Unreadable = "UNREADABLE"

// Read returns written entries with sequence numbers above after, in order, and the last number covered. That number
// equals after at the end of the log. Recent entries come from memory, and older ones from disk, about 1 MiB at a time.
// Read must not be called concurrently.
func (l *Log) Read(after uint64) (lines []Line, through uint64, err error) {
	l.mu.Lock()
	segments, last := append([]segment(nil), l.files.segments...), l.progress.written
	lines, here := l.recent.take(after, last)
	l.mu.Unlock()
	if here {
		return lines, max(after, last), nil
	}
	for i := range segments {
		ends := last
		if i+1 < len(segments) {
			ends = segments[i+1].first - 1
		}
		if ends <= after {
			continue
		}
		lines, through, err = l.readSegment(&segments[i], after, ends)
		if err != nil || through > after {
			return lines, through, err
		}
	}
	return nil, after, nil
}

// readSegment continues reading s, whose last sequence number is ends.
func (l *Log) readSegment(s *segment, after, ends uint64) (lines []Line, through uint64, err error) {
	r := &l.reader
	if r.file == nil || r.segment != s.number || r.number > after {
		if err := l.openReader(s); err != nil {
			return nil, after, err
		}
	}
	through = after
	for through == after && r.at < s.end {
		data := make([]byte, min(s.end-r.at, readBytes+maxFrame))
		if n, err := r.file.ReadAt(data, r.at); n < len(data) {
			_ = r.file.Close() // reopen next time, because re-encryption replaces the file
			*r = reader{}
			return nil, after, fmt.Errorf("audit: segment %d: %w", s.number, errors.Join(err, io.ErrUnexpectedEOF))
		}
		for len(data) > 0 {
			f, err := decodeFrame(data, r.at)
			if errors.Is(err, errTorn) && r.at+int64(len(data)) < s.end {
				break // the rest is read next
			}
			if err != nil { // corruption hides all later frame boundaries
				l.logger().Error("THE AUDIT LOG WAS CHANGED on disk; run vertebra audit verify", "segment", s.number, "at", r.at)
				lines = append(lines, Line{Number: r.number + 1, entry: appendEntry(nil, &Entry{Code: Unreadable}, nil)})
				r.at, r.number, through = s.end, ends, ends
				break
			}
			f.number = r.number + 1 // a corrupt number could make the shipper skip entries
			if f.number > after && f.kind == kindAccess {
				lines = append(lines, decryptFrame(r.seal, f))
			}
			r.at, r.number, data = r.at+int64(f.size), f.number, data[f.size:]
			through = max(through, f.number)
		}
	}
	return lines, through, nil
}

// openReader begins to read a segment.
func (l *Log) openReader(s *segment) error {
	r := &l.reader
	if r.file != nil {
		_ = r.file.Close() // read-only
	}
	*r = reader{segment: s.number, number: s.first - 1}
	file, err := l.options.FS.Open(l.path(s.number))
	if err != nil {
		return fmt.Errorf("audit: %w", err)
	}
	r.file = file
	r.seal, err = newSeal(l.options.Secret, s.salt[:])
	return err
}

// decryptFrame decrypts an entry frame. It returns an Unreadable placeholder on failure.
func decryptFrame(seal cipher.AEAD, f frame) Line {
	c := record.Decoder{Rest: f.body}
	at := int64(c.Uint64())
	c.Take(int(c.Byte()) * hashBytes)
	var nonce [12]byte
	binary.BigEndian.PutUint64(nonce[4:], f.number)
	plain, err := seal.Open(nil, nonce[:], c.Rest, f.raw[4:len(f.raw)-len(c.Rest)])
	if c.Bad || err != nil {
		plain = appendEntry(nil, &Entry{Code: Unreadable}, nil)
	}
	return Line{f.number, at, plain}
}
