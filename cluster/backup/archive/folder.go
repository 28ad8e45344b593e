package archive

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"vertebra/cluster/backup/objstore"
	"vertebra/storage"
)

// folder is a Store in a local directory, which is usually a network mount.
type folder struct {
	root string
	// calls holds one token for each file system call in flight.
	calls chan struct{}
}

const (
	// maxFolderCalls limits the calls in flight, and so the threads that a hung mount can block.
	maxFolderCalls = 32
	// syncBytes is how much of an object is synced at a time, so that a slow mount is not mistaken for a hung one.
	syncBytes = 8 << 20
)

func newFolder(root string) *folder { return &folder{root, make(chan struct{}, maxFolderCalls)} }

// interruptibly runs a file system call, and returns when the context is done even if the call still blocks.
func interruptibly[T any](ctx context.Context, f *folder, call func() (T, error)) (none T, _ error) {
	select {
	case f.calls <- struct{}{}:
	case <-ctx.Done():
		return none, context.Cause(ctx)
	}
	var result T
	done := make(chan error, 1)
	go func() {
		defer func() { <-f.calls }()
		err := context.Cause(ctx) // select may have chosen the token although ctx was done
		if err == nil {
			result, err = call()
		}
		done <- err
	}()
	select {
	case err := <-done:
		return result, classifyFileError(err)
	case <-ctx.Done():
		return none, context.Cause(ctx)
	}
}

// classifyFileError marks the errors that last until an operator intervenes.
func classifyFileError(err error) error {
	for _, permanent := range []error{
		fs.ErrPermission, syscall.ENOTDIR, syscall.EISDIR, syscall.ENOTEMPTY, syscall.EROFS, syscall.ENOSPC,
		syscall.EDQUOT, syscall.EFBIG, syscall.ENAMETOOLONG, syscall.ELOOP, syscall.EINVAL,
	} {
		if errors.Is(err, permanent) {
			return rejection{err}
		}
	}
	return err
}

func (f *folder) path(name string) string { return filepath.Join(f.root, filepath.FromSlash(name)) }

// Create implements Store.
func (f *folder) Create(ctx context.Context, name string, content []byte) error {
	_, err := interruptibly(ctx, f, func() (none struct{}, _ error) {
		dir := filepath.Dir(f.path(name))
		if err := storage.MakeDir(storage.OSFS(), dir); err != nil {
			return none, err
		}
		draft, err := os.CreateTemp(dir, ".draft-") // a unique name, because two nodes may write the same object
		if err != nil {
			return none, err
		}
		for chunk := range slices.Chunk(content, syncBytes) {
			_, err = draft.Write(chunk)
			if err = errors.Join(err, draft.Sync(), context.Cause(ctx)); err != nil {
				break
			}
			reportProgress(ctx)
		}
		if err = errors.Join(err, draft.Close()); err == nil {
			err = linkExclusively(draft.Name(), f.path(name))
		}
		_ = os.Remove(draft.Name())                           // a leftover is pruned with its directory
		if err == nil || errors.Is(err, objstore.ErrExists) { // an earlier attempt may have linked it and failed to sync
			if err := storage.SyncDirs(storage.OSFS(), dir); err != nil {
				return none, err
			}
		}
		return none, err
	})
	return err
}

// linkExclusively gives a file its final name unless that is taken. On a file system without hard links, the check and
// the rename are separate steps.
func linkExclusively(draft, name string) error {
	err := os.Link(draft, name)
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, fs.ErrPermission) {
		if _, err = os.Lstat(name); errors.Is(err, fs.ErrNotExist) {
			return os.Rename(draft, name)
		} else if err == nil {
			return objstore.ErrExists
		}
	}
	if errors.Is(err, fs.ErrExist) {
		return objstore.ErrExists
	}
	return err
}

// Get implements Store.
func (f *folder) Get(ctx context.Context, name string) ([]byte, error) {
	return interruptibly(ctx, f, func() ([]byte, error) {
		file, err := os.Open(f.path(name))
		if errors.Is(err, fs.ErrNotExist) {
			return nil, objstore.ErrMissing
		} else if err != nil {
			return nil, err
		}
		defer file.Close()
		info, err := file.Stat()
		if err != nil {
			return nil, err
		}
		return readObject(progressReader{file, ctx}, info.Size())
	})
}

// List implements Store.
func (f *folder) List(ctx context.Context, dir, after string) ([]objstore.Item, error) {
	return interruptibly(ctx, f, func() (items []objstore.Item, _ error) {
		entries, err := os.ReadDir(f.path(dir))
		// A link to nowhere stands for a volume that is not mounted, and not for an empty folder.
		if errors.Is(err, fs.ErrNotExist) && !isLink(f.path(dir)) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		for _, entry := range entries {
			if entry.Name() <= after {
				continue
			}
			info, err := entry.Info()
			if errors.Is(err, fs.ErrNotExist) {
				continue // a draft that has since been removed
			} else if err != nil {
				return nil, err
			}
			reportProgress(ctx)
			items = append(items, objstore.Item{Name: entry.Name(), Bytes: info.Size(), Folder: entry.IsDir()})
		}
		return items, nil
	})
}

// isLink reports whether a path names a symbolic link.
func isLink(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode()&fs.ModeSymlink != 0
}

// Remove implements Store. It also removes the emptied directory of a chain or journal. Directories that are used
// again, such as jobs, stay in place, because NFS clients cache the absence of a name.
func (f *folder) Remove(ctx context.Context, names ...string) error {
	_, err := interruptibly(ctx, f, func() (none struct{}, _ error) {
		dirs := map[string]bool{}
		for _, name := range names {
			if ctx.Err() != nil {
				return none, context.Cause(ctx)
			}
			if err := os.Remove(f.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return none, err
			}
			reportProgress(ctx)
			dirs[path.Dir(name)] = true
		}
		for dir := range dirs {
			err := storage.SyncDirs(storage.OSFS(), f.path(dir))
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return none, err
			}
			if strings.Count(dir, "/") >= 2 {
				_ = os.Remove(f.path(dir)) // fails unless it is empty
			}
		}
		return none, nil
	})
	return err
}
