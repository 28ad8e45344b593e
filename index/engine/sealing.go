package engine

import (
	"errors"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"vertebra/index"
)

// Sealer encrypts bleve's files piece by piece, with a separate key for each file. It must be safe for concurrent use.
type Sealer interface {
	// NewFile generates a file's key and returns its encryption function. The id is stored unencrypted in the file.
	NewFile() (id string, seal func(piece []byte) []byte, err error)
	// OpenFile returns a file's decryption function, which fails for a piece that is not authentic.
	OpenFile(id string) (open func(sealed []byte) ([]byte, error), err error)
}

// folders maps the folder of each open engine to its *Options. Bleve's hooks are global, and a process may have several
// engines.
var folders sync.Map

// registerFolder makes the engine's options known to bleve's hooks. If another engine has the folder, this one will
// fail to open, and must leave the other's options in place.
func (e *Engine) registerFolder() { folders.LoadOrStore(filepath.Clean(e.options.Dir), &e.options) }

func (e *Engine) unregisterFolder() {
	folders.CompareAndDelete(filepath.Clean(e.options.Dir), &e.options)
}

// optionsOf returns the options of the engine that owns a file, or zero options if no engine does.
func optionsOf(path []byte) *Options {
	if o, ok := folders.Load(filepath.Dir(filepath.Clean(string(path)))); ok {
		return o.(*Options)
	}
	return &Options{}
}

// segmentExtension ends the name of a segment's file.
const segmentExtension = ".zap"

// rootGuard stops bleve from writing the snapshot that it has loaded back to the root file, as it does when it starts.
// That write seals the snapshot's values under a new key, but skips an empty list of deleted documents. The list would
// stay under the old key, and the snapshot could never be loaded again.
//
// So the engine begins with a batch, which makes a newer snapshot, and the guard rejects the first write. Bleve then
// tries again with the newest snapshot.
type rootGuard struct {
	tripped atomic.Bool
	// advanced is closed once the newer snapshot exists.
	advanced chan struct{}
}

var errFirstRootWrite = errors.New("index: the loaded snapshot is not written again")

// rejects reports whether this is the first write to the root file. If so, it waits for the newer snapshot.
func (g *rootGuard) rejects() bool {
	if g.tripped.Swap(true) {
		return false
	}
	<-g.advanced
	return true
}

// isFirstRootWrite reports whether an error comes from a rootGuard. Bleve passes on only its text.
func isFirstRootWrite(err error) bool {
	return strings.Contains(err.Error(), errFirstRootWrite.Error())
}

// sealFile is bleve's WriterHook. Bleve passes every term and document that it writes through the returned function,
// which is therefore also the place to pace a merge. A segment in memory has no path, and is not sealed.
func sealFile(path []byte) (id string, seal func([]byte) []byte, err error) {
	o := optionsOf(path)
	if o.rootGuard != nil && filepath.Base(string(path)) == rootFile && o.rootGuard.rejects() {
		return "", nil, errFirstRootWrite
	}
	encrypt := func(piece []byte) []byte { return piece }
	if o.Sealer != nil {
		id, encrypt, err = o.Sealer.NewFile()
	}
	if err != nil || o.Spend == nil || filepath.Ext(string(path)) != segmentExtension {
		return id, encrypt, err
	}
	work := startWork(o.Spend)
	return id, func(piece []byte) []byte {
		work.step()
		return encrypt(piece)
	}, nil
}

// openFile is bleve's ReaderHook.
func openFile(id string, path []byte) (open func([]byte) ([]byte, error), err error) {
	if id == "" {
		return func(piece []byte) ([]byte, error) { return piece, nil }, nil
	}
	s := optionsOf(path).Sealer
	if s == nil {
		return nil, index.ErrNoKey
	}
	return s.OpenFile(id)
}
