package peoplefile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
)

// recordSeparator precedes each value in a JSON text sequence (RFC 7464).
const recordSeparator = 0x1e

// maxRecordBytes limits how much of one resource is buffered. It exceeds the limit of load.Run.
const maxRecordBytes = 1 << 20

// scanner reads JSON byte by byte and collects one value in kept, without line breaks.
type scanner struct {
	in *bufio.Reader
	// offset is the number of bytes read, and line is the current line, starting at 1.
	offset, line int64
	kept         []byte
	over         bool
	// word is a prefix of the last string read.
	word []byte
}

func (s *scanner) read() (byte, error) {
	c, err := s.in.ReadByte()
	if err != nil {
		return 0, err
	}
	s.offset++
	if c == '\n' {
		s.line++
	}
	return c, nil
}

func isBlank(c byte) bool {
	return c == ' ' || c == '\n' || c == '\r' || c == '\t' || c == recordSeparator
}

// peek skips white space and returns the next byte without consuming it.
func (s *scanner) peek() (byte, error) {
	for {
		next, err := s.in.Peek(1)
		if err != nil {
			return 0, err
		}
		if !isBlank(next[0]) {
			return next[0], nil
		}
		if _, err := s.read(); err != nil {
			return 0, err
		}
	}
}

func (s *scanner) keep(c byte) {
	if len(s.kept) < maxRecordBytes {
		s.kept = append(s.kept, c)
	} else {
		s.over = true
	}
}

// take consumes the next byte and appends it to s.kept.
func (s *scanner) take() error {
	c, err := s.read()
	s.keep(c)
	return err
}

// text collects a string. The next byte must be its opening quote.
func (s *scanner) text() error {
	s.word = s.word[:0]
	if err := s.take(); err != nil {
		return err
	}
	for escaped := false; ; {
		c, err := s.read()
		if err != nil {
			return err
		}
		s.keep(c)
		switch {
		case escaped:
			escaped = false
		case c == '\\':
			escaped = true
		case c == '"':
			return nil
		}
		if len(s.word) < 16 {
			s.word = append(s.word, c)
		}
	}
}

// value collects the next value.
func (s *scanner) value() error { return s.close(0) }

// close collects input until the nesting depth falls from open to zero. It does not check that brackets match, because
// each record is parsed later.
func (s *scanner) close(open int) error {
	for {
		c, err := s.peek()
		if err != nil {
			return err
		}
		switch c {
		case '"':
			err = s.text()
		case '{', '[':
			open++
			err = s.take()
		case '}', ']':
			open--
			err = s.take()
		case ',', ':':
			err = s.take()
		default:
			err = s.literal()
		}
		if err != nil || open <= 0 {
			return err
		}
	}
}

// literal collects a number or a keyword such as true.
func (s *scanner) literal() error {
	for {
		next, err := s.in.Peek(1)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		switch c := next[0]; {
		case isBlank(c):
			s.keep(' ') // keep adjacent literals separate
			return nil
		case c == '"', c == ',', c == ':', c == '{', c == '}', c == '[', c == ']':
			return nil
		}
		if err := s.take(); err != nil {
			return err
		}
	}
}

// cutOff converts io.EOF to an error about an unterminated value that starts at line.
func cutOff(err error, line int64) error {
	if !errors.Is(err, io.EOF) {
		return err
	}
	return fmt.Errorf("the value that begins in line %d is not closed: the file was cut off, or a quotation mark or bracket is missing", line)
}
