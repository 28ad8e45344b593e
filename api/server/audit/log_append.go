package audit

import "encoding/binary"

// draft holds the parts of frames that can be prepared without the log's lock. Numbering, encryption and chaining
// depend on the order, and happen later.
type draft struct {
	hasher *hasher
	data   []byte
	frames []draftFrame
	// ends[i] is the index in frames just after the frames of entry i.
	ends []int
}

// draftFrame locates a frame in a draft: data[front:plain] stays in the clear, and data[plain:end] will be encrypted.
type draftFrame struct {
	front, plain, end int
	time              int64
}

// maxKeptDraft limits the size of a draft that is returned to the pool.
const maxKeptDraft = 1 << 20

// draft prepares the frames for entries, with up to maxSubjects patients in each. Pass the result to [Log.recycle] when
// done.
func (l *Log) draft(entries ...Entry) *draft {
	d, _ := l.drafts.Get().(*draft) // nil at first
	if d == nil {
		d = &draft{hasher: hasherOf(l.hasher.key)}
	}
	for i := range entries {
		e := &entries[i]
		for rest, first := e.Subjects, true; first || len(rest) > 0; first = false {
			some := rest[:min(len(rest), maxSubjects)]
			rest = rest[len(some):]
			f := draftFrame{front: len(d.data), time: e.Time}
			d.data = append(binary.BigEndian.AppendUint64(d.data, uint64(e.Time)), byte(len(some)))
			for _, s := range some {
				d.data = d.hasher.append(d.data, s)
			}
			f.plain = len(d.data)
			d.data = appendEntry(d.data, e, some)
			f.end = len(d.data)
			d.frames = append(d.frames, f)
		}
		d.ends = append(d.ends, len(d.frames))
	}
	return d
}

func (d *draft) framesOf(access int) []draftFrame {
	if access == 0 {
		return d.frames[:d.ends[0]]
	}
	return d.frames[d.ends[access-1]:d.ends[access]]
}

func (l *Log) recycle(d *draft) {
	if cap(d.data) <= maxKeptDraft {
		d.data, d.frames, d.ends = d.data[:0], d.frames[:0], d.ends[:0]
		l.drafts.Put(d)
	}
}

// writeGroup is the group of callers that share one write. They may read err, without the log's lock, once done is closed.
type writeGroup struct {
	done chan struct{}
	err  error
}

// release wakes the group with err, unless g is nil.
func (g *writeGroup) release(err error) {
	if g != nil {
		g.err = err
		close(g.done)
	}
}

// releaseGroups makes all waiting appends fail. l.mu must be held.
func (l *Log) releaseGroups(err error) {
	l.encoder.flying.release(err)
	l.encoder.pendingGroup.release(err)
	l.encoder.flying, l.encoder.pendingGroup = nil, nil
}
