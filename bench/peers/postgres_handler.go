package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
)

// patientHandler serves FHIR reads, searches and PATCHes from PostgreSQL. A read or search is one prepared statement,
// which selects the records and inserts the audit entries, so it takes one round trip and one commit. The response
// follows the commit.
//
// The handler trusts the gateway's headers, and has no permissions, redaction, merged numbers or rate limits.
type patientHandler struct {
	pool *pgxpool.Pool
	// If set, deferred takes the audit entries of reads and searches, whose statements then only select.
	deferred *deferredLog
}

// serveHandler is the server of [postgresHTTP].
func serveHandler(address, certs, source string) error {
	pool, err := openFullPool(context.Background(), source)
	if err != nil {
		return err
	}
	defer pool.Close()
	return listenAndServe(address, certs, patientHandler{pool: pool}.routes())
}

func (h patientHandler) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /readyz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET "+patientPath+"/{number}", h.read)
	mux.HandleFunc("GET "+patientPath, h.search)
	mux.HandleFunc("PATCH "+patientPath+"/{number}", h.patch)
	return mux
}

// openFullPool returns a pool with all of its connections open. Each is a server process, whose CPU time counts only if
// it exists when a turn begins.
func openFullPool(ctx context.Context, source string) (*pgxpool.Pool, error) {
	pool, err := pgxpool.New(ctx, source)
	if err != nil {
		return nil, err
	}
	if err := fillPool(ctx, pool); err != nil {
		pool.Close()
		return nil, err
	}
	return pool, nil
}

func fillPool(ctx context.Context, pool *pgxpool.Pool) error {
	for range pool.Config().MaxConns {
		conn, err := pool.Acquire(ctx)
		if err != nil {
			return err
		}
		defer conn.Release()
	}
	return nil
}

// These statements log one entry for each patient that the response discloses, or one without a patient. The first six
// columns of an entry after its time are parameters; see accessOf.
const (
	readStatement = `WITH logged AS (INSERT INTO access_log VALUES (now(), $2, $3, $4, $5, $6, $7, $1))
SELECT nhs, body FROM person WHERE nhs = $1`
	// searchFormat takes the condition, the limit, the entry's parameters and the largest result.
	searchFormat = `WITH found AS (SELECT nhs, body FROM person WHERE %s LIMIT %d),
logged AS (INSERT INTO access_log SELECT now(), %s, nhs
	FROM (SELECT count(*) FROM found) AS total LEFT JOIN found ON total.count <= %d)
SELECT nhs, body FROM found`
)

// These statements do the same without logging.
const (
	plainReadStatement = `SELECT nhs, body FROM person WHERE nhs = $1`
	plainSearchFormat  = `SELECT nhs, body FROM person WHERE %s LIMIT %d`
)

// accessOf returns the parameters of a request's audit entry.
func accessOf(r *http.Request, operation string) []any {
	return []any{
		r.Header.Get("Nhsd-Application-Id"), r.Header.Get("Nhsd-Identity-Uuid"), r.Header.Get("Nhsd-Session-Urid"),
		r.RemoteAddr, r.Header.Get("X-Request-Id"), operation,
	}
}

// query runs a statement and calls each for every row, with bytes that are valid only during the call. When it returns
// without an error, the statement has committed.
func (h patientHandler) query(r *http.Request, statement string, arguments []any, each func(number, body []byte)) error {
	// With a context that can be cancelled, pgx would set up a watcher for every statement.
	rows, err := h.pool.Query(context.WithoutCancel(r.Context()), statement, arguments...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		columns := rows.RawValues()
		each(columns[0], columns[1])
	}
	return rows.Err()
}

func (h patientHandler) read(w http.ResponseWriter, r *http.Request) {
	var record []byte
	number := r.PathValue("number")
	statement, arguments := plainReadStatement, []any{number}
	if h.deferred == nil {
		statement, arguments = readStatement, append(arguments, accessOf(r, "read")...)
	}
	err := h.query(r, statement, arguments, func(_, body []byte) { record = slices.Clone(body) })
	if err == nil && h.deferred != nil {
		err = h.deferred.add(r, "read", []string{number})
	}
	switch {
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case record == nil:
		http.NotFound(w, r)
	default:
		respond(w, record)
	}
}

const tooManyMatches = `{"resourceType":"OperationOutcome","issue":[{"severity":"information","code":"multiple-matches",` +
	`"details":{"coding":[{"code":"TOO_MANY_MATCHES"}]}}]}`

func (h patientHandler) search(w http.ResponseWriter, r *http.Request) {
	where, arguments, err := sqlOf(r.URL.Query())
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	statement, arguments := h.searchStatement(r, where, arguments)
	bundle := append(make([]byte, 0, 2048), `{"resourceType":"Bundle","type":"searchset","timestamp":"`...)
	bundle = append(time.Now().UTC().AppendFormat(bundle, time.RFC3339), '"')
	total, separator := 0, `,"entry":[`
	var disclosed []string
	err = h.query(r, statement, arguments, func(number, body []byte) {
		if h.deferred != nil {
			disclosed = append(disclosed, string(number))
		}
		bundle = fmt.Appendf(bundle, `%s{"fullUrl":"http://%s%s/%s","search":{"score":1},"resource":%s}`,
			separator, r.Host, patientPath, number, body)
		total, separator = total+1, ","
	})
	if total > mostFound {
		disclosed = nil
	}
	if err == nil && h.deferred != nil {
		err = h.deferred.add(r, "search", disclosed)
	}
	switch {
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case total > mostFound:
		respond(w, []byte(tooManyMatches))
	case total == 0:
		respond(w, append(bundle, `,"total":0}`...))
	default:
		respond(w, fmt.Appendf(bundle, `],"total":%d}`, total))
	}
}

// searchStatement returns the statement for a condition with its arguments, and all arguments of that statement.
func (h patientHandler) searchStatement(r *http.Request, where string, arguments []any) (string, []any) {
	if h.deferred != nil {
		return fmt.Sprintf(plainSearchFormat, where, mostFound+1), arguments
	}
	n := len(arguments)
	entry := fmt.Sprintf("$%d, $%d, $%d, $%d, $%d, $%d", n+1, n+2, n+3, n+4, n+5, n+6)
	return fmt.Sprintf(searchFormat, where, mostFound+1, entry, mostFound), append(arguments, accessOf(r, "search")...)
}
