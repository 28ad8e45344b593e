package certs

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"vertebra/api/framework/trust"
)

// crlNumbersFile is the name of the file in the data directory.
const crlNumbersFile = "crl-numbers.json"

// CRLNumbers keeps the numbers of a node's newest CRLs in its data directory, so that a restart rejects the same
// missing or older files as a reload.
type CRLNumbers struct {
	file        string
	authorities []*authority
	changed     chan struct{}
	// saved is the content of the file. Only one goroutine at a time may use it.
	saved string
}

// OpenCRLNumbers reads the numbers in a data directory, which need not exist yet. It returns [ErrInvalid] if the files
// that the directory of certificates and the signers have loaded go back on them. Either of those may be nil.
func OpenCRLNumbers(dataDir string, f *Directory, s *Signers) (*CRLNumbers, error) {
	n := &CRLNumbers{file: filepath.Join(dataDir, crlNumbersFile), changed: make(chan struct{}, 1), saved: "{}"}
	if f != nil {
		n.authorities = append(n.authorities, f.nodes, f.clients.by, f.operators.by)
	}
	if s != nil {
		n.authorities = append(n.authorities, s.by)
	}
	if exists(n.file) {
		text, err := os.ReadFile(n.file)
		if err != nil {
			return nil, err
		}
		n.saved = string(text)
	}
	var byRole map[string]trust.History
	if err := json.Unmarshal([]byte(n.saved), &byRole); err != nil {
		return nil, fmt.Errorf("%w: %s is corrupt; check that the CRLs are current, and delete it: %w",
			ErrInvalid, n.file, err)
	}
	for _, a := range n.authorities {
		if err := a.resume(byRole[a.name], n.changed); err != nil {
			return nil, fmt.Errorf("%w; install the current CRLs, or delete %s to accept these", err, n.file)
		}
	}
	return n, nil
}

// resume continues the history of an earlier run with the files that are loaded.
func (a *authority) resume(history trust.History, changed chan<- struct{}) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.changed = changed
	return a.follow(history, a.last)
}

func (a *authority) currentHistory() trust.History {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.history
}

// Start saves the numbers, and then saves each change in the background until ctx is done. The data directory must
// exist. A reload never waits for this, so that a full or hung disk cannot delay a revocation or a handshake.
func (n *CRLNumbers) Start(ctx context.Context, log *slog.Logger) {
	if n == nil {
		return
	}
	const retryAfter = time.Minute
	attempt := func() (retry <-chan time.Time) {
		if err := n.save(); err != nil {
			log.Warn("cannot save the numbers of the CRLs; retrying", "error", err)
			return time.After(retryAfter)
		}
		return nil
	}
	retry := attempt()
	go func() {
		for {
			select {
			case <-n.changed:
			case <-retry:
			case <-ctx.Done():
				return
			}
			retry = attempt()
		}
	}()
}

// save writes the file if its content has changed.
func (n *CRLNumbers) save() error {
	byRole := map[string]trust.History{}
	for _, a := range n.authorities {
		if history := a.currentHistory(); len(history) > 0 {
			byRole[a.name] = history
		}
	}
	text, err := json.Marshal(byRole)
	if err != nil {
		return err
	}
	if string(text) == n.saved {
		return nil
	}
	if err := putFile(n.file, text); err != nil {
		return err
	}
	n.saved = string(text)
	return nil
}
