package audit

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"vertebra/lab/property"
)

// written returns a closed log of several segments, and its anchor.
func written(t testing.TB, entries int) (*memoryFS, Anchor) {
	t.Helper()
	fs := newMemoryFS()
	o := testOptions(fs)
	o.SegmentBytes = 1 << 10
	l := openLog(t, o)
	for i := range entries {
		appendAll(t, l, i, i+1)
		if i%5 == 4 {
			if err := l.Sync(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	number, last := l.End()
	return fs, Anchor{Number: number, Link: last[:]}
}

func framesOf(t testing.TB, data []byte) (frames []frame) {
	t.Helper()
	for at := 0; at < len(data); {
		f, err := decodeFrame(data[at:], int64(at))
		if err != nil {
			t.Fatal(err)
		}
		frames = append(frames, f)
		at += f.size
	}
	return frames
}

func whole(data []byte, f frame) []byte { return data[f.at : f.at+int64(f.size)] }

// relink recomputes the links from a frame onwards, as an attacker without the signing key could.
func relink(data []byte, frames []frame, from int, before link) {
	for _, f := range frames[from:] {
		raw := data[f.at : f.at+int64(f.size)-linkBytes]
		before = linkOf(before, raw)
		copy(data[f.at+int64(f.size)-linkBytes:], before[:])
	}
}

// Verify detects every randomly generated alteration of one frame.
func TestEveryChangeIsFound(t *testing.T) {
	original, anchor := written(t, 40)
	if report := verified(t, original, anchor); len(report.Findings) > 0 {
		t.Fatalf("untouched: %v", report.Findings)
	}
	names, _ := segmentNumbers(original, "audit")
	property.Check(t, func(r *rapid.T) {
		fs := original.clone(false)
		segment := rapid.SampledFrom(names).Draw(r, "segment")
		file := fs.files["audit/"+segmentName(segment)]
		data := slices.Clone(file.data)
		frames := framesOf(t, data)
		i := rapid.IntRange(0, len(frames)-1).Draw(r, "line")
		f := frames[i]
		end := f.at + int64(f.size)
		how := rapid.SampledFrom([]string{"remove", "flip", "duplicate", "swap", "truncate", "cut", "relink", "take out file", "lose link"}).Draw(r, "how")
		wantNumber := uint64(0)
		switch how {
		case "remove":
			data = slices.Concat(data[:f.at], data[end:])
		case "flip":
			at := f.at + int64(rapid.IntRange(0, f.size-1).Draw(r, "byte"))
			data[at] ^= byte(rapid.IntRange(1, 255).Draw(r, "by"))
			if at >= f.at+13 { // altering the size or number changes which frame is reported
				wantNumber = f.number
			}
		case "duplicate":
			data = slices.Concat(data[:end], whole(data, f), data[end:])
		case "swap":
			if i+1 == len(frames) {
				r.Skip("nothing behind it")
			}
			next := frames[i+1]
			data = slices.Concat(data[:f.at], whole(data, next), whole(data, f), data[next.at+int64(next.size):])
		case "truncate":
			data = data[:f.at]
		case "cut":
			data = data[:f.at+int64(rapid.IntRange(1, f.size-1).Draw(r, "byte"))]
		case "relink":
			if i == 0 || f.kind != kindAccess {
				r.Skip("no access")
			}
			data[f.at+13] ^= 1
			relink(data, frames, i, frames[i-1].link)
		case "take out file":
			delete(fs.files, "audit/"+segmentName(segment))
			if segment == names[0] {
				r.Skip("the first may have been removed when its time had come")
			}
		case "lose link":
			clear(data[end-linkBytes : end])
			wantNumber = f.number
		}
		file.data = data
		report := verified(t, fs, anchor)
		if len(report.Findings) == 0 {
			r.Fatalf("%s of line %d of segment %d is not found; notes %v", how, f.number, segment, report.Notes)
		}
		if wantNumber != 0 && !slices.ContainsFunc(report.Findings, func(f Finding) bool { return f.Number == wantNumber }) {
			r.Fatalf("%s of line %d is named as %v", how, wantNumber, report.Findings)
		}
	})
}

// Only the altered frame is reported.
func TestOnlyAlteredFrameIsReported(t *testing.T) {
	fs, anchor := written(t, 20)
	data := fs.files["audit/"+segmentName(1)].data
	f := framesOf(t, data)[2]
	data[f.at+20] ^= 1
	report := verified(t, fs, anchor)
	if len(report.Findings) != 1 || report.Findings[0].Number != f.number || report.Findings[0].What != "the line was changed" {
		t.Errorf("%v", report.Findings)
	}
}

// A last frame with an altered size is distinguished from a torn write.
func TestAWrongSizeIsNoCrash(t *testing.T) {
	fs, _ := written(t, 3)
	numbers, _ := segmentNumbers(fs, "audit")
	last := fs.files["audit/"+segmentName(numbers[len(numbers)-1])]
	frames := framesOf(t, last.data)
	f := frames[len(frames)-1]
	binary.BigEndian.PutUint32(last.data[f.at:], uint32(f.size+100))
	if report := verified(t, fs, Anchor{}); len(report.Findings) == 0 {
		t.Errorf("not found: %v", report.Notes)
	}
}

// A log forged with another key is rejected.
func TestAnotherKey(t *testing.T) {
	mine, _ := written(t, 5)
	other, _ := written(t, 5)
	report, err := Verify(mine, "audit", nil, Anchor{})
	if err != nil {
		t.Fatal(err)
	}
	forged, err := Verify(other, "audit", report.Key, Anchor{})
	if err != nil || len(forged.Findings) == 0 {
		t.Errorf("%v, %v", forged.Findings, err)
	}
}

// Verify terminates on any input and reports alterations.
func FuzzVerify(f *testing.F) {
	fs, _ := written(f, 10)
	data := fs.files["audit/"+segmentName(1)].data
	f.Add(uint32(0), []byte{1})
	f.Add(uint32(40), bytes.Repeat([]byte{0xff}, 50))
	f.Fuzz(func(t *testing.T, at uint32, with []byte) {
		changed := fs.clone(false)
		file := changed.files["audit/"+segmentName(1)]
		n := copy(file.data[int(at)%len(file.data):], with)
		report := verified(t, changed, Anchor{})
		if same := bytes.Equal(file.data, data); same != (len(report.Findings) == 0) {
			t.Fatalf("%d bytes at %d: %v", n, at, report.Findings)
		}
	})
}

// Checkpoint and header signatures expose a recomputed chain, even without an anchor.
func TestANewChainIsNotSigned(t *testing.T) {
	fs := newMemoryFS()
	l := openLog(t, testOptions(fs))
	appendAll(t, l, 0, 5)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	original := fs.files["audit/"+segmentName(1)].data
	for _, at := range []int{0, 2} { // the head, and an access
		changed := fs.clone(false)
		data := changed.files["audit/"+segmentName(1)].data
		frames := framesOf(t, data)
		f, before := frames[at], link{}
		if at > 0 {
			before = frames[at-1].link
		}
		data[f.at+20] ^= 1
		relink(data, frames, at, before)
		if report := verified(t, changed, Anchor{}); len(report.Findings) == 0 || bytes.Equal(data, original) {
			t.Errorf("frame %d: not found", at)
		}
	}
}
