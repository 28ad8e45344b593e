package submissions

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"golang.org/x/text/encoding/unicode"

	"vertebra/api/framework/textlines"
)

// zipped compresses text into gzip members of the given size.
func zipped(text []byte, level, member int) []byte {
	var out bytes.Buffer
	for part := range slices.Chunk(text, member) {
		w, _ := gzip.NewWriterLevel(&out, level)
		w.Name = "activity.ndjson"
		w.Write(part)
		w.Close()
	}
	return out.Bytes()
}

// counted is a message body that counts the bytes read.
type counted struct {
	bytes []byte
	read  int
}

func (c *counted) Write(b []byte) (int, error) { c.read += len(b); return len(b), nil }

func (c *counted) stored(offset int64) io.Reader {
	return io.TeeReader(bytes.NewReader(c.bytes[offset:]), c)
}

// linesOf reads a file, resuming from a JSON-encoded position after every turn lines.
func linesOf(t testing.TB, c *counted, turn int) (lines []string, err error) {
	at, err := detectFormat(c.stored)
	for err == nil {
		var f *file
		f, err = openFile(c.stored, at)
		for i := 0; i < turn && err == nil; i++ {
			var text []byte
			var tooLong bool
			if text, tooLong, err = f.next(); tooLong {
				text = []byte("too long")
			}
			if len(text) > 0 {
				lines = append(lines, fmt.Sprintf("%d %s", f.at.Line, text))
			}
		}
		if err == nil {
			saved, _ := json.Marshal(f.place())
			if at = (filePosition{}); json.Unmarshal(saved, &at) != nil {
				t.Fatal("a place cannot be read")
			}
		}
	}
	return lines, err
}

func TestResumeFromPosition(t *testing.T) {
	dice := rand.New(rand.NewPCG(1, 2))
	var text []byte
	var want []string
	for n := 1; n <= 40_000; n++ {
		line := fmt.Sprintf(`{"n":%d,"note":"Zoë ਊ %x%x%x and some words that are the same in each line, as a resource has them"}`, n, dice.Uint64(), dice.Uint64(), dice.Uint64())
		switch n {
		case 7, 30_000:
			text = append(text, " \r\n"...)
			continue
		case 9, 20_000:
			text, line = append(text, strings.Repeat("x", n*20+textlines.MaxLineBytes)+"\n"...), "too long"
		case 11:
			line = strings.Repeat("x", textlines.MaxLineBytes)
			fallthrough
		default:
			text = append(text, line+"\r\n"...)
		}
		want = append(want, fmt.Sprint(n, " ", line))
	}
	text = bytes.TrimSpace(text)
	wide := func(order unicode.Endianness, mark unicode.BOMPolicy) []byte {
		b, _ := unicode.UTF16(order, mark).NewEncoder().Bytes(text)
		return b
	}
	for name, sent := range map[string][]byte{
		"plain":               text,
		"with a mark":         append([]byte("\ufeff"), text...),
		"gzip":                zipped(text, gzip.BestSpeed, len(text)),
		"gzip, uncompressed":  zipped(text, gzip.NoCompression, len(text)),
		"CR alone":            bytes.ReplaceAll(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")), []byte("\n"), []byte("\r")),
		"many members":        zipped(text, gzip.HuffmanOnly, 50_000),
		"gzip in gzip chunks": zipped(zipped(text, gzip.HuffmanOnly, len(text)), gzip.HuffmanOnly, 1<<20),
		"UTF-16":              wide(unicode.LittleEndian, unicode.UseBOM),
		"UTF-16, no mark":     wide(unicode.BigEndian, unicode.IgnoreBOM),
	} {
		c := &counted{bytes: sent}
		got, err := linesOf(t, c, 3900)
		if err != io.EOF || !slices.Equal(got, want) {
			t.Errorf("%s: %d of %d lines: %v", name, len(got), len(want), err)
		}
		if c.read > 5*len(sent)/2 { // eleven turns from the beginning would read it six times
			t.Errorf("%s: %d bytes are read of %d", name, c.read, len(sent))
		}
	}
}

// TestEveryCheckpointResumes mixes all kinds of deflate blocks, with flushes between them.
func TestEveryCheckpointResumes(t *testing.T) {
	for _, level := range []int{gzip.HuffmanOnly, gzip.BestSpeed, 2} {
		dice, noise := rand.New(rand.NewPCG(3, uint64(level))), rand.NewChaCha8([32]byte{})
		var text, sent bytes.Buffer
		w, _ := gzip.NewWriterLevel(&sent, level)
		for text.Len() < 12*checkpointBytes {
			from := []io.Reader{noise, &endless{text: fmt.Sprint(dice.Uint64())}}[dice.IntN(2)]
			io.CopyN(io.MultiWriter(&text, w), from, dice.Int64N(100_000))
			if dice.IntN(2) == 0 {
				w.Flush()
			}
		}
		w.Close()
		at, part := []checkpoint{{}}, make([]byte, checkpointBytes)
		for offset := 0; offset < text.Len(); offset += len(part) {
			s, err := openStream((&counted{bytes: sent.Bytes()}).stored, at, int64(offset))
			if err != nil {
				t.Fatal(level, offset, err)
			}
			n, err := io.ReadFull(s, part)
			if errors.Is(err, errCorruptGzip) || !bytes.Equal(part[:n], text.Bytes()[offset:min(offset+len(part), text.Len())]) {
				t.Fatal(level, offset, err)
			}
			at = s.checkpoints(int64(offset + n))
		}
	}
}

// endless repeats a text.
type endless struct {
	text string
	at   int64
}

func (e *endless) Read(b []byte) (int, error) {
	n := copy(b, e.text[e.at%int64(len(e.text)):])
	e.at += int64(n)
	return n, nil
}

func TestAFileIsRefusedAsAWhole(t *testing.T) {
	good := zipped(bytes.Repeat([]byte("{}\n"), 1000), gzip.BestSpeed, 3000)
	flipped := bytes.Clone(good)
	flipped[len(flipped)-6] ^= 1
	of := func(b []byte) func(int64) io.Reader { return (&counted{bytes: b}).stored }
	lost := errors.New("no leader")
	for name, c := range map[string]struct {
		from   progress
		stored func(int64) io.Reader
		why    reason
		err    error
	}{
		"sound":           {stored: of(good)},
		"empty":           {stored: of(nil)},
		"cut off":         {stored: of(good[:len(good)-9]), why: damagedFile},
		"only the magic":  {stored: of(good[:2]), why: damagedFile},
		"wrong checksum":  {stored: of(flipped), why: damagedFile},
		"the last line":   {from: progress{Surveyed: maxLines - 1000}, stored: of(good)},
		"a line too many": {from: progress{Surveyed: maxLines - 999}, stored: of(good), why: longFile},
		"too many bytes": {from: progress{At: filePosition{Position: textlines.Position{Offset: maxFileBytes - 1<<20}}}, why: longFile,
			stored: func(at int64) io.Reader { return &endless{strings.Repeat("x", 4096), at} }},
		"a node is lost": {stored: func(int64) io.Reader { return io.MultiReader(bytes.NewReader(good[:40]), iotest.ErrReader(lost)) }, err: lost},
	} {
		why, err := c.from.survey(c.stored)
		if why != c.why || err != c.err || (c.from.Phase == storing) != (why == 0 && err == nil) {
			t.Errorf("%s: reason %d, %v, phase %q", name, why, err, c.from.Phase)
		}
	}
}

// FuzzSubmittedFile checks that resuming never changes the lines, and that each stored resource is one line of JSON.
func FuzzSubmittedFile(f *testing.F) {
	for _, text := range []string{visit("1", `"9995939339"`, ""), "\xff\xfe{\x00}\x00\n\x00", traced} {
		f.Add([]byte(text))
		f.Add(zipped([]byte(text+"\n\n"+text), gzip.BestSpeed, 50))
	}
	f.Fuzz(func(t *testing.T, sent []byte) {
		whole, end := linesOf(t, &counted{bytes: sent}, 1<<30)
		if end != io.EOF {
			return
		}
		if inTurns, err := linesOf(t, &counted{bytes: sent}, 1+len(whole)/3); err != end || !slices.Equal(whole, inTurns) {
			t.Fatal(whole, inTurns, err)
		}
		for _, numbered := range whole {
			_, text, _ := strings.Cut(numbered, " ")
			if l := (line{text: []byte(text)}); l.parse("RR8") == 0 && !l.deletes {
				if body := l.body("9995939339", noon); !json.Valid(body) || bytes.Contains(body, []byte("\n")) {
					t.Fatalf("%s", body)
				}
			}
		}
	})
}
