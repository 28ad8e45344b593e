package submissions

import (
	"bufio"
	"bytes"
	"io"

	"vertebra/api/framework/textlines"
)

// Limits on a file after decompression.
const (
	maxLines     = 10_000_000
	maxFileBytes = 10 << 30
	// maxLayers limits nested gzip. A client may compress a message whose file is already compressed.
	maxLayers = 2
)

// filePosition is the point in a file at which reading continues.
type filePosition struct {
	Checkpoints []checkpoint `json:"checkpoints,omitempty"`
	textlines.Position
}

// detectFormat detects how a file is compressed and encoded, whatever the message's headers say.
func detectFormat(stored func(int64) io.Reader) (at filePosition, err error) {
	for {
		in, err := openStream(stored, at.Checkpoints, 0)
		if err != nil {
			return at, err
		}
		first, err := bufio.NewReaderSize(in, 16).Peek(2)
		switch {
		case err == io.EOF:
		case err != nil:
			return at, err
		case string(first) == "\x1f\x8b" && len(at.Checkpoints) < maxLayers:
			at.Checkpoints = append(at.Checkpoints, checkpoint{})
			continue
		}
		at.Encoding = textlines.Detect(first)
		return at, nil
	}
}

// file reads the lines of a submitted file.
type file struct {
	at     filePosition
	stream stream
	lines  *textlines.Reader
}

func openFile(stored func(int64) io.Reader, at filePosition) (*file, error) {
	s, err := openStream(stored, at.Checkpoints, at.Offset)
	return &file{at: at, stream: s, lines: textlines.Resume(s, at.Position)}, err
}

// place returns the point at which the next call of next reads.
func (f *file) place() filePosition {
	f.at.Checkpoints = f.stream.checkpoints(f.at.Offset)
	return f.at
}

// next returns the next line without surrounding white space. The text is valid until the next call, and is empty for a
// line that is blank or too long. The errors are io.EOF, errCorruptGzip and those of reading the message.
func (f *file) next() (text []byte, tooLong bool, err error) {
	line, err := f.lines.Next()
	f.at.Position = f.lines.Position()
	return bytes.TrimSpace(line.Text), line.TooLong, err
}
