package pemfile

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode"

	"golang.org/x/text/encoding"

	"vertebra/api/framework/textlines"
)

const (
	beginMarker = "-----BEGIN"
	endMarker   = "-----END"
)

var (
	// blockEnd matches the end of a block, after which cat puts the next file if the final newline is missing.
	blockEnd = regexp.MustCompile(endMarker + ` [^-]+-----`)
	// base64Line matches a whole line of a block's content, and decoration the comments that resemble one.
	base64Line = regexp.MustCompile(`^[A-Za-z0-9+/]{60,}=*$`)
	decoration = regexp.MustCompile(`^[[:xdigit:]+/]+$`)
	// misread matches what would otherwise pass for a comment in UTF-16: the hyphens of an appended block in UTF-8 or in
	// the other byte order, and half a character at the end of the file.
	misread = regexp.MustCompile(`\x{2d2d}{2}|\x{2d00}{2}|-\x{fffd}$`)
)

// Decode returns the intact blocks in data. Its error describes the first part that is neither one of them nor a comment.
func Decode(data []byte) ([]*pem.Block, error) {
	decoded, err := io.ReadAll(textlines.Decode(bytes.NewReader(data), encoding.Nop))
	if err != nil {
		return nil, err
	}
	// Windows's copy command ends a concatenation with Ctrl-Z.
	text := strings.NewReplacer("\r\n", "\n", "\r", "\n", "\ufeff", "", "\x1a", "").Replace(string(decoded))
	var d decoder
	for line := range strings.Lines(text) {
		d.line++
		start := 0
		for _, match := range blockEnd.FindAllStringIndex(line, -1) {
			d.add(line[start:match[1]])
			start = match[1]
		}
		d.add(line[start:])
	}
	d.finishBlock()
	return d.blocks, d.err
}

// decoder divides lines into comments and blocks, and gives each block to encoding/pem on its own.
type decoder struct {
	blocks []*pem.Block
	err    error
	// open holds the lines of the unfinished block, if any, which starts at the line openedAt.
	open           []byte
	line, openedAt int
}

func (d *decoder) add(raw string) {
	line := strings.TrimSpace(raw)
	// A few hyphens are a separator, unless the file ends with them.
	cutMarker := strings.HasPrefix(beginMarker, line) && (strings.Contains(line, "B") || !strings.HasSuffix(raw, "\n"))
	switch {
	case line == "":
	case strings.HasPrefix(line, beginMarker), cutMarker:
		d.finishBlock()
		d.open, d.openedAt = []byte(line+"\n"), d.line
	case d.open != nil:
		d.open = append(append(d.open, line...), '\n')
		if strings.Contains(line, endMarker) {
			d.finishBlock()
		}
	case strings.ContainsFunc(line, func(r rune) bool { return r < ' ' && !unicode.IsSpace(r) }), misread.MatchString(raw):
		d.fail(d.line, "has binary data, a second text encoding or UTF-16 without a byte order mark; "+
			"convert DER and PKCS #12 to PEM, and save text as UTF-8")
	case line[0] == '#':
	case strings.Contains(line, beginMarker), strings.Contains(line, endMarker),
		base64Line.MatchString(line) && !decoration.MatchString(line):
		d.fail(d.line, "is part of a block whose BEGIN line is missing or damaged")
	}
}

func (d *decoder) finishBlock() {
	if d.open == nil {
		return
	}
	if block, _ := pem.Decode(d.open); block != nil {
		d.blocks = append(d.blocks, block)
	} else {
		d.fail(d.openedAt, "begins a block that is truncated or damaged")
	}
	d.open = nil
}

func (d *decoder) fail(line int, cause string) {
	if d.err == nil {
		d.err = fmt.Errorf("line %d %s", line, cause)
	}
}

// Encode returns blocks in the form that every program reads.
func Encode(blocks ...*pem.Block) (text []byte) {
	for _, block := range blocks {
		text = append(text, pem.EncodeToMemory(block)...)
	}
	return text
}
