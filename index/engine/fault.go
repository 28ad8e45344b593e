package engine

import (
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/blevesearch/bleve/v2/index/scorch"

	"vertebra/index"
)

// Bleve memory-maps its files. Reading a page that the disk cannot supply raises SIGBUS, which kills a Go process
// unless the goroutine has called debug.SetPanicOnFault. All our reads therefore go through [guarded], and guardLoop
// enables the same for bleve's loops, which recover from panics.
//
// Bleve's introducer loop has no callback and remains unprotected. It reads a file only for a batch that was prepared
// before the file existed.

// guarded calls read and converts a memory fault to ErrDamaged. Other panics propagate.
func guarded(read func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		r := recover()
		if fault, ok := r.(interface {
			runtime.Error
			Addr() uintptr
		}); ok {
			err = fmt.Errorf("%w: cannot read a mapped page: %v", index.ErrDamaged, fault)
			return
		}
		if r != nil {
			panic(r)
		}
	}()
	return read()
}

// guarded is like the function of the same name, but also reports corruption to OnBroken.
func (e *Engine) guarded(read func() error) error {
	err := guarded(read)
	if errors.Is(err, index.ErrDamaged) {
		e.broken(err)
	}
	return err
}

// broken calls OnBroken at most once.
func (e *Engine) broken(err error) {
	e.brokenOnce.Do(func() { e.options.OnBroken(err) })
}

// guardLoop is bleve's event callback. It makes memory faults recoverable on the merger and persister goroutines.
func guardLoop(e scorch.Event) (goOn bool) {
	switch e.Kind {
	case scorch.EventKindPreMergeCheck, scorch.EventKindPurgerCheck, scorch.EventKindPersisterProgress:
		debug.SetPanicOnFault(true)
	}
	return true
}
