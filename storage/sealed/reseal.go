package sealed

import (
	"context"
	"errors"
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// ResealOptions configures [FS.Reseal].
type ResealOptions struct {
	// Dirs lists the directory trees to process.
	Dirs []string
	// TempPath is the path of the temporary copy. It must be on the same file system as Folders, but outside them.
	TempPath string
	// If set, Pace is called before each block is copied and may block to limit the rate.
	Pace func(ctx context.Context, bytes int) error
	// If set, OnFile is called after each closed file is re-encrypted.
	OnFile func()
}

// Reseal re-encrypts, under a new data key, every file that does not use the newest store key. It returns the number of
// files that it had to skip.
//
// Open readers continue on the old copy, which has the same contents. If a small file is open for writing, the writer
// blocks during the copy and then continues in the new file. Larger open files, such as the current log, are skipped.
//
// Each copy is synced and then renamed over the original, so a power loss leaves either the old file or the new one.
func (fs *FS) Reseal(ctx context.Context, o ResealOptions) (left int, err error) {
	if err := fs.FS.Remove(o.TempPath); err != nil && !errors.Is(err, os.ErrNotExist) {
		return 0, err
	}
	newest := fs.keys.Newest()
	err = walk(fs.FS, o.Dirs, func(name string) error {
		h, err := fs.headerOf(name)
		// The version is higher if the keys were rotated again during this call.
		if err != nil || h == (header{}) || h.hasMagic() && h.version() >= newest {
			return err
		}
		if w := fs.writerOf(name); w != nil {
			moved, err := fs.resealOpen(w, name, o)
			if !moved {
				left++
			}
			return err
		}
		if err := fs.resealFile(ctx, name, h, o); err != nil {
			return err
		}
		if o.OnFile != nil {
			o.OnFile()
		}
		return nil
	})
	return left, err
}

func (fs *FS) resealFile(ctx context.Context, name string, was header, o ResealOptions) (err error) {
	from, err := fs.Open(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, from.Close()) }()
	to, err := fs.Create(o.TempPath, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	err = copyFile(ctx, to, from, o.Pace)
	if err == nil {
		err = to.Sync()
	}
	if err = errors.Join(err, to.Close()); err == nil {
		err = fs.replace(name, was, o.TempPath)
	}
	if err != nil {
		_ = fs.FS.Remove(o.TempPath) // fails if already renamed
	}
	return err
}

const copyBytes = 128 << 10

func copyFile(ctx context.Context, to io.Writer, from io.Reader, pace func(context.Context, int) error) error {
	buffer := make([]byte, copyBytes)
	for {
		if pace != nil {
			if err := pace(ctx, len(buffer)); err != nil {
				return err
			}
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		n, err := io.ReadFull(from, buffer)
		if n > 0 {
			if _, err := to.Write(buffer[:n]); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// replace renames draft over name, unless name has changed since it was copied.
func (fs *FS) replace(name string, was header, draft string) error {
	fs.names.Lock()
	defer fs.names.Unlock()
	now, err := fs.headerOf(name)
	if errors.Is(err, os.ErrNotExist) || err == nil && now != was || fs.writerOf(name) != nil {
		return fs.FS.Remove(draft) // the original was removed, replaced or reopened
	}
	if err != nil {
		return err
	}
	original, err := fs.Stat(name)
	if err != nil {
		return err
	}
	copied, err := fs.Stat(draft)
	if err != nil {
		return err
	}
	if original.Size() != copied.Size() {
		return fs.FS.Remove(draft) // a writer began and finished during the copy
	}
	_, err = fs.renameDurably(draft, name)
	return err
}

// renameDurably renames draft to name and syncs the directory. If it returns true with an error, the rename happened but may not
// survive a power loss. The caller must hold fs.names.
func (fs *FS) renameDurably(draft, name string) (taken bool, err error) {
	dir, err := fs.FS.OpenDir(fs.FS.PathDir(name))
	if err != nil {
		return false, err
	}
	defer dir.Close() // nothing is written through it
	if err := fs.FS.Rename(draft, name); err != nil {
		return false, err
	}
	return true, dir.Sync()
}
