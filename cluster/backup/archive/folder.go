package archive

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"vertebra/storage"
)

// folder is a store in a folder of this machine, which is usually mounted from another.
type folder struct {
	root string
	// calls has a place for each call of the file system that is under way.
	calls chan struct{}
}

// folderCalls bounds the calls under way, and so the threads that a mount takes which hangs.
const folderCalls = 32

func newFolder(root string) *folder { return &folder{root, make(chan struct{}, folderCalls)} }

// inTime runs a call of the file system, and returns when the context ends although the call may not.
func inTime[T any](ctx context.Context, f *folder, call func() (T, error)) (none T, _ error) {
	select {
	case f.calls <- struct{}{}:
	case <-ctx.Done():
		return none, context.Cause(ctx)
	}
	var result T
	done := make(chan error, 1)
	go func() {
		defer func() { <-f.calls }()
		var err error
		result, err = call()
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, context.Cause(ctx)
	}
}

func (f *folder) path(name string) string { return filepath.Join(f.root, filepath.FromSlash(name)) }

func (f *folder) put(ctx context.Context, name string, content []byte) error {
	_, err := inTime(ctx, f, func() (none struct{}, _ error) {
		dir := filepath.Dir(f.path(name))
		if err := storage.MakeFolder(storage.MachineFS(), dir); err != nil {
			return none, err
		}
		draft, err := os.CreateTemp(dir, ".draft-") // a name of its own: two nodes may write the same object
		if err != nil {
			return none, err
		}
		_, err = draft.Write(content)
		if err = errors.Join(err, draft.Sync(), draft.Close()); err == nil {
			err = os.Rename(draft.Name(), f.path(name))
		}
		if err != nil {
			_ = os.Remove(draft.Name()) // or else it goes with its folder
			return none, err
		}
		return none, storage.SyncFolders(storage.MachineFS(), dir)
	})
	return err
}

func (f *folder) get(ctx context.Context, name string) ([]byte, error) {
	return inTime(ctx, f, func() (content []byte, err error) {
		info, err := os.Stat(f.path(name))
		if err == nil && info.Size() > maxObjectBytes {
			return nil, ErrDamaged
		}
		if content, err = os.ReadFile(f.path(name)); errors.Is(err, fs.ErrNotExist) {
			return nil, ErrMissing
		}
		return content, err
	})
}

func (f *folder) list(ctx context.Context, dir string) ([]item, error) {
	return inTime(ctx, f, func() (items []item, _ error) {
		entries, err := os.ReadDir(f.path(dir))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for _, entry := range entries {
			info, err := entry.Info()
			if errors.Is(err, fs.ErrNotExist) {
				continue // a draft that has got its name
			} else if err != nil {
				return nil, err
			}
			items = append(items, item{entry.Name(), info.Size(), entry.IsDir()})
		}
		return items, nil
	})
}

func (f *folder) remove(ctx context.Context, names ...string) error {
	_, err := inTime(ctx, f, func() (none struct{}, _ error) {
		dirs := map[string]bool{}
		for _, name := range names {
			if err := os.Remove(f.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return none, err
			}
			dirs[filepath.Dir(f.path(name))] = true
		}
		for dir := range dirs {
			if err := storage.SyncFolders(storage.MachineFS(), dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return none, err
			}
			_ = os.Remove(dir) // which fails unless it is empty
		}
		return none, nil
	})
	return err
}
