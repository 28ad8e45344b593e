package directorycmd

import (
	"errors"
	"fmt"
	"io"
	"os"

	"vertebra/cmd/vertebra/textfile"
)

// maxFileBytes limits a file in UTF-8. One in UTF-16 may be twice as large.
const maxFileBytes = 256 << 20

// input is a file that can be read several times. A command first checks all of it and then reads it again to send it,
// so it needs no memory for the content, and sends nothing of a file that it rejects.
type input struct {
	content io.ReaderAt
	size    int64
	// close closes the file, and removes it if it is a temporary copy.
	close func()
}

// open opens a file, or standard input for "-". It copies a stream to a temporary file.
func open(path string, stdin io.Reader) (in input, err error) {
	if path == "-" {
		in, err = spool(stdin)
	} else {
		in, err = openFile(path)
	}
	if err != nil {
		return input{}, err
	}
	start, limit := make([]byte, 2), int64(maxFileBytes)
	if n, _ := in.content.ReadAt(start, 0); textfile.IsUTF16(start[:n]) { // an error recurs when the file is read
		limit *= 2
	}
	if in.size > limit {
		in.close()
		return input{}, fmt.Errorf("the file is larger than %d MiB", limit>>20)
	}
	return in, nil
}

func openFile(path string) (input, error) {
	file, err := os.Open(path)
	if err != nil {
		return input{}, err
	}
	if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
		return input{file, info.Size(), func() { _ = file.Close() }}, nil // nothing is written
	}
	defer file.Close()
	return spool(file)
}

// spool copies a stream, up to one byte more than any file may have.
func spool(stream io.Reader) (input, error) {
	file, err := os.CreateTemp("", "vertebra-directory-")
	if err != nil {
		return input{}, fmt.Errorf("cannot copy the input to a temporary file: %w", err)
	}
	// Where the system allows it, remove the name at once, so that an interrupted command leaves nothing behind.
	removed := os.Remove(file.Name()) == nil
	in := input{content: file, close: func() {
		_ = file.Close()
		if !removed { // the copy is no longer needed
			_ = os.Remove(file.Name())
		}
	}}
	if in.size, err = io.CopyN(file, stream, 2*maxFileBytes+1); err != nil && !errors.Is(err, io.EOF) {
		in.close()
		return input{}, err
	}
	return in, nil
}

// reader returns a reader that starts at the beginning of the file.
func (in input) reader() io.Reader { return io.NewSectionReader(in.content, 0, in.size) }
