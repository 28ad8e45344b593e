package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// standbyHandlerFlag selects the server of a data centre that reads locally. The next arguments are its address, the
// connection string of its own PostgreSQL, and that of the primary.
const standbyHandlerFlag = "serve-standby-handler"

// serveStandbyHandler runs a [patientHandler] that reads from its own data centre, and defers its audit entries.
func serveStandbyHandler(address, source, primary string) error {
	ctx := context.Background()
	pool, err := openFullPool(ctx, source)
	if err != nil {
		return err
	}
	defer pool.Close()
	shipper, err := pgxpool.New(ctx, primary)
	if err != nil {
		return err
	}
	defer shipper.Close()
	log := new(deferredLog)
	go log.keepShipping(ctx, shipper)
	return listenAndServe(address, "", patientHandler{pool: pool, deferred: log}.routes())
}

const (
	// shipInterval is the pause between two batches of audit entries.
	shipInterval = 200 * time.Millisecond
	// maxDeferred limits the entries that wait while the primary is lost.
	maxDeferred = 1 << 20
)

var errLogFull = errors.New("too many audit entries are waiting for the primary")

// deferredLog holds audit entries in memory, and sends them to the primary in batches. A standby cannot store them, and
// no read should wait for another data centre. It loses more in a crash than Vertebra's log does, so it costs less. It is
// safe for concurrent use.
type deferredLog struct {
	mu      sync.Mutex
	entries [][]any
}

// add queues an entry for each patient, or one without a patient if there are none.
func (l *deferredLog) add(r *http.Request, operation string, numbers []string) error {
	entry := append([]any{time.Now()}, accessOf(r, operation)...)
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.entries) >= maxDeferred {
		return errLogFull
	}
	if len(numbers) == 0 {
		l.entries = append(l.entries, append(entry, nil))
	}
	for _, number := range numbers {
		l.entries = append(l.entries, append(entry[:len(entry):len(entry)], number))
	}
	return nil
}

func (l *deferredLog) keepShipping(ctx context.Context, primary *pgxpool.Pool) {
	for range time.Tick(shipInterval) {
		if err := l.ship(ctx, primary); err != nil {
			fmt.Fprintln(os.Stderr, "cannot store audit entries; will retry:", err)
		}
	}
}

// ship stores the queued entries, and keeps them if that fails. Only one goroutine may call it.
func (l *deferredLog) ship(ctx context.Context, primary *pgxpool.Pool) error {
	l.mu.Lock()
	batch := l.entries
	l.mu.Unlock()
	if len(batch) == 0 {
		return nil
	}
	columns := []string{"at", "application", "user_id", "role_id", "address", "request_id", "operation", "nhs"}
	if _, err := primary.CopyFrom(ctx, pgx.Identifier{"access_log"}, columns, pgx.CopyFromRows(batch)); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = l.entries[len(batch):]
	return nil
}
