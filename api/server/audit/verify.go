package audit

import (
	"bytes"
	"crypto/ed25519"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// Finding is an integrity violation in a log or an export.
type Finding struct {
	// Segment and At are the segment number and the byte offset.
	Segment uint64
	At      int64
	// Number is the sequence number of the affected or missing frame.
	Number uint64
	What   string
}

// String formats the finding for an operator.
func (f Finding) String() string {
	return fmt.Sprintf("segment %d, byte %d, line %d: %s", f.Segment, f.At, f.Number, f.What)
}

// Report is the result of Verify or VerifyExport.
type Report struct {
	// Log is the log's name, and Key the key used to check its signatures.
	Log      string
	Key      ed25519.PublicKey
	Segments int
	// First and Last are the numbers of the first and the last line.
	First, Last uint64
	Accesses    uint64
	// Closed is set if the log ends with a closing checkpoint. It is false for a running or crashed node.
	Closed bool
	// Signed is the sequence number of the last checkpoint.
	Signed   uint64
	Findings []Finding
	// Notes describes harmless irregularities, such as abandoned writes.
	Notes []string

	anchor Anchor
}

// Anchor is a frame's number and link from an independent source, used to detect truncation. The zero value disables
// the check.
type Anchor struct {
	Number uint64
	Link   []byte
}

// maxFindings limits the findings in a report.
const maxFindings = 1000

// maxSegment limits the bytes read from one segment.
const maxSegment = 1 << 30

// Verify checks that no frame of the log in dir was changed, added, removed or moved, that its signatures are valid,
// and that it contains anchor. key is the node's public key. If it is nil, the key in the log is trusted.
//
// Verify needs no secret and modifies nothing. It reports violations as findings, and returns an error only if it
// cannot read the files.
func Verify(fs FS, dir string, key ed25519.PublicKey, anchor Anchor) (Report, error) {
	numbers, err := segmentNumbers(fs, dir)
	if err != nil {
		return Report{}, err
	}
	v := &verifier{Report: Report{Key: key, anchor: anchor}}
	if len(numbers) == 0 { // a node always has at least one segment
		v.found(0, 1, "there is no segment: all of the log was removed")
	}
	for _, number := range numbers {
		data, err := readWhole(fs, fs.Join(dir, segmentName(number)), maxSegment)
		if errors.Is(err, ErrCorrupt) {
			v.number = number
			v.found(0, v.last+1, "the segment is unreadable: %v", err)
			continue
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return v.Report, fmt.Errorf("audit: segment %d: %w", number, err)
		}
		v.segment(number, data)
	}
	// The log must reach the anchor.
	v.Last = v.last
	if v.Segments > 0 && v.last < v.anchor.Number {
		v.found(0, v.last+1, "the log is truncated: lines %d to %d are missing, according to the cluster", v.last+1, v.anchor.Number)
	}
	return v.Report, nil
}

// verifier goes through the segments of a log.
type verifier struct {
	Report
	number uint64 // of the segment
	// headless lists the segments whose creation appears to have been interrupted.
	headless []uint64
	// last and chained are the number and the link of the frame before.
	last    uint64
	chained link
	// before describes the previous segment, whose valid length is known only from the next header.
	before struct {
		number uint64
		ends   []frameBoundary
	}
}

// frameBoundary is a frame boundary.
type frameBoundary struct {
	at     int64
	number uint64
	link   link
}

func (v *verifier) found(at int64, number uint64, format string, args ...any) {
	if len(v.Findings) < maxFindings {
		v.Findings = append(v.Findings, Finding{v.number, at, number, fmt.Sprintf(format, args...)})
	}
}

// segment checks one segment.
func (v *verifier) segment(number uint64, data []byte) {
	v.number = number
	f, err := decodeFrame(data, 0)
	if err != nil || f.kind != kindHead {
		if len(data) < maxFrame && len(v.ends(data)) == 0 && len(data) < 512 {
			v.headless = append(v.headless, number)
			v.Notes = append(v.Notes, fmt.Sprintf("segment %d was never initialised: %d bytes", number, len(data)))
			return
		}
		v.found(0, v.last+1, "the segment has no header")
		return
	}
	h, signed, signature, err := decodeHeader(f.body)
	if err != nil {
		v.found(0, f.number, "the header is corrupt")
		return
	}
	v.head(f, h, signed, signature)
	v.Segments++
	v.before.number, v.before.ends = number, v.ends(data)
	v.frames(data)
}

// ends lists where whole frames end.
func (v *verifier) ends(data []byte) (ends []frameBoundary) {
	for at := int64(0); ; {
		f, err := decodeFrame(data[at:], at)
		if err != nil {
			return ends
		}
		at += int64(f.size)
		ends = append(ends, frameBoundary{at, f.number, f.link})
	}
}

// head checks a segment's head against the segment before.
func (v *verifier) head(f frame, h segmentHeader, signed, signature []byte) {
	if v.Log == "" {
		v.Log = h.log
		v.First = f.number
	}
	if v.Key == nil {
		v.Key = bytes.Clone(h.key)
	}
	switch {
	case h.segment != v.number:
		v.found(0, f.number, "the header belongs to segment %d", h.segment)
	case h.log != v.Log:
		v.found(0, f.number, "the segment belongs to another log, %q", h.log)
	case !bytes.Equal(h.key, v.Key):
		v.found(0, f.number, "the segment is signed with another key")
	case !isSigned(v.Key, signature, signsHead, signed):
		v.found(0, f.number, "the header's signature is wrong")
	}
	if v.Segments == 0 && slices.Contains(v.headless, h.beforeSegment) {
		v.found(0, f.number-1, "segment %d was emptied", h.beforeSegment)
	}
	if v.Segments == 0 { // earlier segments have been trimmed
		v.last, v.chained = f.number-1, h.before
		return
	}
	if h.beforeSegment != v.before.number {
		v.found(0, f.number, "segment %d is missing", h.beforeSegment)
	}
	v.rewind(int64(h.beforeBytes))
	if v.chained != h.before && h.beforeSegment == v.before.number {
		v.found(0, v.last, "the previous segment's last hash does not match this header")
	}
	if f.number > v.last+1 {
		v.found(0, v.last+1, "lines %d to %d are missing", v.last+1, f.number-1)
		v.last = f.number - 1
	}
	v.chained = h.before
}

// rewind rewinds the chain to end, the valid length of the previous segment.
func (v *verifier) rewind(end int64) {
	n := len(v.before.ends)
	if n == 0 || v.before.ends[n-1].at == end {
		return
	}
	for _, e := range v.before.ends {
		if e.at == end {
			v.Notes = append(v.Notes, fmt.Sprintf("segment %d: lines %d to %d were discarded after a failed write; their responses were not sent", v.before.number, e.number+1, v.last))
			v.last, v.chained = e.number, e.link
			return
		}
	}
	v.found(0, v.last+1, "segment %d is truncated: expected %d bytes, found %d", v.before.number, end, v.before.ends[n-1].at)
}

// frames checks the chain through a segment.
func (v *verifier) frames(data []byte) {
	for at := int64(0); ; {
		f, err := decodeFrame(data[at:], at)
		switch {
		case errors.Is(err, errTorn) && len(data[at:]) == 0:
			return
		case errors.Is(err, errTorn) && v.wasWhole(data[at:]):
			v.found(at, v.last+1, "the line was changed, and the rest of the segment is unreadable")
			return
		case errors.Is(err, errTorn):
			v.Notes = append(v.Notes, fmt.Sprintf("segment %d ends within a line, at byte %d", v.number, at))
			return
		case err != nil:
			v.found(at, v.last+1, "the line is corrupt, and the rest of the segment is unreadable")
			return
		}
		v.frame(f)
		at += int64(f.size)
	}
}

// wasWhole reports whether an apparently torn tail is really complete frames, the first of which has an altered size.
func (v *verifier) wasWhole(rest []byte) bool {
	if len(rest) >= maxFrame {
		return true
	}
	if n := len(rest) - linkBytes; n >= frameOverhead-linkBytes {
		raw := bytes.Clone(rest[:n])
		binary.BigEndian.PutUint32(raw, uint32(len(rest)-4))
		if linkOf(v.chained, raw) == link(rest[n:]) {
			return true
		}
	}
	for i := range rest {
		if f, err := decodeFrame(rest[i:], 0); err == nil && f.number == v.last+2 {
			return true
		}
	}
	return false
}

// frame checks one frame. The chain continues from its stored link even if that is wrong, so each violation is reported
// once, at its location.
func (v *verifier) frame(f frame) {
	switch {
	case f.number <= v.last:
		v.found(f.at, f.number, "the line is out of order: it follows line %d", v.last)
	case f.number > v.last+1:
		v.found(f.at, v.last+1, "lines %d to %d are missing", v.last+1, f.number-1)
	case linkOf(v.chained, f.raw) != f.link:
		v.found(f.at, f.number, "the line was changed")
	case f.kind == kindCheckpoint && !isCheckpoint(f.body, v.Key, v.Log, v.chained):
		v.found(f.at, f.number, "the checkpoint's signature is wrong: lines %d to %d are not as they were signed", v.Signed+1, f.number-1)
	}
	v.Closed = f.isClosing()
	switch f.kind {
	case kindCheckpoint:
		v.Signed = f.number
	case kindAccess:
		v.Accesses++
	case kindShipped:
		if len(f.body) == 8 && binary.BigEndian.Uint64(f.body) >= f.number {
			v.found(f.at, f.number, "the line marks later lines as shipped")
		}
	}
	if f.number == v.anchor.Number && !bytes.Equal(f.link[:], v.anchor.Link) {
		v.found(f.at, f.number, "the line does not match the hash that the cluster recorded")
	}
	v.last, v.chained = f.number, f.link
}
