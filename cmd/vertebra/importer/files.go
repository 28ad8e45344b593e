package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// checksumChunkBytes is how much of a file is hashed between two reports of progress.
const checksumChunkBytes = 16 << 20

// errChanged means that a file no longer has the content that the import has read.
var errChanged = errors.New("has changed since the import began")

// checkFiles returns an error if a file differs from its checksum in the state, and records the checksums that the
// state lacks. Unless reread is set, it trusts a file that still has the identity, size and modification time that it
// had at its last check in this run.
func (j *job) checkFiles(ctx context.Context, reread bool) error {
	for i, input := range j.Inputs {
		if input.Path == "" {
			continue
		}
		info, err := os.Stat(input.Path)
		if err != nil {
			return err
		}
		if !reread && isUnmodified(j.checked[i], info) {
			continue
		}
		sum, err := j.checksum(ctx, input.Path, info.Size())
		if err != nil {
			return err
		}
		if first, known := j.state.Checksums[i]; known && sum != first {
			return fmt.Errorf("%s %w", input.Path, errChanged)
		}
		j.state.Checksums[i], j.checked[i] = sum, info
	}
	return nil
}

// isUnmodified reports whether two descriptions show the same version of a file. The first may be nil.
func isUnmodified(was, is fs.FileInfo) bool {
	return was != nil && os.SameFile(was, is) && was.Size() == is.Size() && was.ModTime().Equal(is.ModTime())
}

// checksum returns the hash of a file's content. The size serves only to report progress.
func (j *job) checksum(ctx context.Context, path string, size int64) (uint64, error) {
	file, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer file.Close() // nothing is written
	hash := xxhash.New()
	for done := int64(0); ctx.Err() == nil; done += checksumChunkBytes {
		n, err := io.Copy(hash, io.NewSectionReader(file, done, checksumChunkBytes))
		if err != nil || n < checksumChunkBytes {
			return hash.Sum64(), err
		}
		j.OnProgress(Progress{Step: j.state.Step, File: path, Done: done + n, Total: max(size, done+n)})
	}
	return 0, ctx.Err()
}

// adviseRestart adds to an error how the operator can discard the unfinished import.
func (j *job) adviseRestart(err error) error {
	var leftovers []string
	if j.dir.hasCheckpoint() {
		leftovers = append(leftovers, j.dir.path)
	}
	if j.state.Step >= Writing {
		leftovers = append(leftovers, "the folder "+j.state.Cluster+" of the archive")
	}
	if len(leftovers) == 0 {
		return fmt.Errorf("%w; start again when the file is complete", err)
	}
	return fmt.Errorf("%w; to start again, remove %s", err, strings.Join(leftovers, " and "))
}
