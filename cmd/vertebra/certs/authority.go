package certs

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"vertebra/api/framework/pemfile"
	"vertebra/api/framework/trust"
)

// role is a purpose for which a node trusts CAs.
type role struct {
	// name is the role's key in the file of [CRLNumbers].
	name string
	// If isOptional is set, the CA file may be absent. It applies as soon as it appears, unless unusable gives a reason
	// why it cannot. Its removal is a failed reload, so that a port never opens by accident.
	isOptional bool
	unusable   error
	// keepsSeries is passed to trust.History.Check.
	keepsSeries bool
	// If set, keep receives each version of the files that is accepted, and returns the form in which to keep it.
	keep func(*trust.Store) *trust.Store
}

// authority is a set of CAs and their CRLs, reloaded when the files change. It rejects files that would undo a
// revocation which earlier ones had.
type authority struct {
	role
	watched[*trust.Store]

	// watched.mu guards these. If set, changed receives a signal after a change of history.
	history trust.History
	changed chan<- struct{}
}

// newAuthority returns an authority for a CA file and an optional CRL file.
func newAuthority(r role, file, revokedFile string, log *slog.Logger) *authority {
	a := &authority{role: r}
	a.watched = watched[*trust.Store]{
		files: []string{file, revokedFile}, read: a.readFiles, log: log,
		onReload: func(s *trust.Store) {
			log.Info("reloaded the CAs and CRLs", "file", file, "cas", len(s.CAs()), "crls", len(s.Terms()),
				"revoked", s.Entries())
		},
		failureMessage: "cannot reload the CAs and CRLs; keeping the current ones",
	}
	return a
}

// readFiles reads the files, and adds them to the history. watched holds its lock during the call.
func (a *authority) readFiles() (*trust.Store, error) {
	hadCAs := a.last != nil && a.last.HasCAs()
	if a.isOptional && !hadCAs && !exists(a.files[0]) {
		return trust.NewStore(nil, nil)
	}
	if a.unusable != nil {
		return nil, a.unusable
	}
	store, err := readStore(a.files[0], a.files[1])
	if err != nil {
		return nil, err
	}
	if err := a.follow(a.history, store); err != nil {
		return nil, err
	}
	if a.keep != nil {
		store = a.keep(store)
	}
	return store, nil
}

// follow makes a store the last of a history, unless it goes back on that history. watched.mu must be held.
func (a *authority) follow(history trust.History, store *trust.Store) error {
	if err := history.Check(store, a.keepsSeries); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrInvalid, cmp.Or(a.files[1], "the CRLs of "+a.files[0]), err)
	}
	a.history = history.With(store)
	select {
	case a.changed <- struct{}{}:
	default:
	}
	return nil
}

// readStore reads a CA file and a CRL file, which may be missing.
func readStore(file, revokedFile string) (*trust.Store, error) {
	cas, err := pemfile.Certificates(file)
	if err != nil {
		return nil, invalid(err)
	}
	blocks, err := pemfile.Blocks(revokedFile)
	if errors.Is(err, os.ErrNotExist) {
		return trust.NewStore(cas, nil)
	}
	if err != nil {
		return nil, invalid(err)
	}
	if len(blocks) == 0 {
		return nil, fmt.Errorf("%w: %s holds no CRL", ErrInvalid, revokedFile)
	}
	var lists [][]byte
	for _, block := range blocks {
		lists = append(lists, block.Bytes)
	}
	store, err := trust.NewStore(cas, lists)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrInvalid, revokedFile, err)
	}
	return store, nil
}

// invalid wraps an error about a file's content in [ErrInvalid].
func invalid(err error) error {
	if _, unreadable := errors.AsType[*os.PathError](err); unreadable {
		return err
	}
	return fmt.Errorf("%w: %w", ErrInvalid, err)
}
