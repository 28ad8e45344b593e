package audit

import "encoding/binary"

// draft is what can be made of accesses without the log's lock: all of their frames but the number, the seal and the link, which
// depend on the order.
type draft struct {
	hasher *hasher
	data   []byte
	frames []draftFrame
	// ends has, for each access, where its frames end.
	ends []int
}

// draftFrame says where in the data the part of a frame begins that stays in the clear, and where the part that is to be sealed.
type draftFrame struct {
	front, plain, end int
	time              int64
}

// maxKeptDraft bounds the bytes of a draft that is used again.
const maxKeptDraft = 1 << 20

// draft makes a frame for every maxSubjects people of each access. Give it to keep afterwards.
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

func (l *Log) keep(d *draft) {
	if cap(d.data) <= maxKeptDraft {
		d.data, d.frames, d.ends = d.data[:0], d.frames[:0], d.ends[:0]
		l.drafts.Put(d)
	}
}

// company is the callers whose frames go into the same write. The first sees to that write, and tells the others how it went, so they
// do not take the log's lock again. That lock guards a company until it is released.
type company struct {
	done     chan struct{} // made by the second caller
	released bool
	err      error
}

func (c *company) join() <-chan struct{} {
	if c.done == nil {
		c.done = make(chan struct{})
	}
	return c.done
}

// release lets the callers go on. The first result counts.
func (c *company) release(err error) {
	if c == nil || c.released {
		return
	}
	c.released, c.err = true, err
	if c.done != nil {
		close(c.done)
	}
}
