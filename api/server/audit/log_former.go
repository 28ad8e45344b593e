package audit

import (
	"errors"
	"fmt"
	"io"
	"slices"
)

// ErrNoLog means that a directory has no readable segment of a log.
var ErrNoLog = errors.New("audit: the directory has no audit log")

// StoredLog describes the files of a log that is not open.
type StoredLog struct {
	// Name is Options.Name.
	Name string
	// segments has the number and the first sequence number of each readable segment.
	segments []segment
	shipped  uint64
}

// Inspect reads the headers of the log in a directory. It needs no secret.
func Inspect(fs FS, dir string) (s StoredLog, err error) {
	numbers, err := segmentNumbers(fs, dir)
	if err != nil {
		return s, err
	}
	for _, number := range numbers {
		data, err := readWhole(fs, fs.Join(dir, segmentName(number)), maxFrame)
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, ErrCorrupt) {
			return s, fmt.Errorf("audit: segment %d: %w", number, err)
		}
		f, err := decodeFrame(data, 0)
		if err != nil || f.kind != kindHead {
			continue // as Open does
		}
		h, _, _, err := decodeHeader(f.body)
		if err != nil {
			continue
		}
		s.Name, s.shipped = h.log, h.shipped
		s.segments = append(s.segments, segment{number: number, first: f.number})
	}
	if s.segments == nil {
		return s, ErrNoLog
	}
	return s, nil
}

// FilesToShip returns the names of the files that are needed to ship the rest of the log. known is the argument for
// [Log.ShipAgain].
func (s StoredLog) FilesToShip(known uint64) []string {
	after, names := min(s.shipped, known), []string{keyName}
	for i, one := range s.segments {
		if i+1 == len(s.segments) || s.segments[i+1].first > after {
			names = append(names, segmentName(one.number))
		}
	}
	return names
}

// ShipAgain makes the rounds after a sequence number unfinished again, as far as the log still has them. A restore or a
// recovery may have lost their blocks. It must precede any shipping.
func (l *Log) ShipAgain(after uint64) error {
	l.mu.Lock()
	segments, shipped := slices.Clone(l.files.segments), l.progress.shipped
	l.mu.Unlock()
	if after >= shipped {
		return nil
	}
	var marks []uint64
	for i, s := range segments {
		if i+1 < len(segments) && segments[i+1].first <= after {
			continue
		}
		data, err := l.read(s.number, s.end)
		if err != nil {
			return err
		}
		marks = appendShippingMarks(marks, data)
	}
	// A round is rebuilt only whole, so if the log has been trimmed, begin where the oldest remaining round does.
	start, newest := shipped, uint64(0)
	if after+1 >= segments[0].first {
		start = after
	}
	for _, mark := range marks {
		through := roundOf(mark).Through
		if through >= max(after, segments[0].first) {
			start = min(start, through)
		}
		if through >= roundOf(newest).Through {
			newest = mark
		}
	}
	if roundOf(newest).Through < shipped {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.progress.shipped, l.progress.shipping = start, newest
	return nil
}

// Crashed reports whether the log's last run ended without Close, and so may lack its last entries.
func (l *Log) Crashed() bool { return l.crashed }
