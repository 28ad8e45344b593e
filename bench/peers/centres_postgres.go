package main

import (
	"context"
	"io"
	"net"
	"net/url"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"vertebra/lab/launch"
)

// postgresCentres is a primary in the best data centre, with a standby in each of the others.
type postgresCentres struct {
	cluster postgres
	// If readsLocally is set, clients read from their own data centre, so commits must wait for both standbys.
	readsLocally bool
	version      string
	addresses    []string
	links
	relays relays
}

func (p *postgresCentres) describe() (title, configuration string) {
	primary := "Version " + p.version + ", with the primary in dc1. Only an operator can replace a lost primary.\n"
	if p.readsLocally {
		return "PostgreSQL, standbys", primary +
			"Clients write to the primary, and read and search in their own data centre. A commit waits until both\n" +
			"standbys have synced and applied it (`remote_apply`). Reads see every acknowledged write, but are not\n" +
			"linearizable: one standby can show a write before the other servers do.\n" +
			"Commits also wait for a lost standby, until an operator removes it."
	}
	return "PostgreSQL, primary", primary +
		"Clients send everything to the primary. A commit waits until either standby has synced it: a majority."
}

func (p *postgresCentres) deploy(ctx context.Context, dir string, addresses []string, l links) error {
	p.addresses, p.links, p.version = addresses, l, "unknown"
	upstreams := addresses[voters : 2*voters-1]
	for k, address := range upstreams {
		listener, err := net.Listen("tcp", address)
		if err != nil {
			return err
		}
		standby := func(conn io.Reader) (int, io.Reader, error) { return k + 1, conn, nil }
		p.relays.serve(listener, l, standby, bestCentre, addresses[bestCentre])
	}
	settings := []string{"synchronous_standby_names=ANY 1 (standby1, standby2)", "synchronous_commit=on"}
	if p.readsLocally {
		settings = []string{"synchronous_standby_names=ANY 2 (standby1, standby2)", "synchronous_commit=remote_apply"}
	}
	if err := p.cluster.startServers(ctx, dir, addresses, upstreams, settings...); err != nil {
		return err
	}
	conn, err := p.cluster.dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return conn.QueryRow(ctx, `SELECT split_part(current_setting('server_version'), ' ', 1)`).Scan(&p.version)
}

func (p *postgresCentres) load(ctx context.Context, d data, record func(i int) []byte) error {
	return p.cluster.loadPeople(ctx, d, peopleIndexes, record)
}

func (p *postgresCentres) placeLeaders(context.Context) (string, error) {
	return centreName(bestCentre), nil
}

const (
	selectPerson = `SELECT body::text FROM person WHERE nhs = $1`
	updatePerson = `UPDATE person SET body = $2 WHERE nhs = $1`
)

// open gives writes a pool of their own, so that reads do not wait behind blocked commits.
func (p *postgresCentres) open(ctx context.Context, centre int) (site, error) {
	source := bestCentre
	if p.readsLocally {
		source = centre
	}
	reads, err := p.pool(ctx, centre, source)
	if err != nil {
		return site{}, err
	}
	writes, err := p.pool(ctx, centre, bestCentre)
	if err != nil {
		reads.Close()
		return site{}, err
	}
	return site{
		read: func(ctx context.Context, key string) (body []byte, err error) {
			err = reads.QueryRow(ctx, selectPerson, key).Scan(&body)
			return body, err
		},
		write: func(ctx context.Context, key string, value []byte) error {
			tag, err := writes.Exec(ctx, updatePerson, key, value)
			if err == nil && tag.RowsAffected() != 1 {
				return errAbsent
			}
			return err
		},
		search: func(ctx context.Context, query url.Values) ([]string, error) {
			conn, err := reads.Acquire(ctx)
			if err != nil {
				return nil, err
			}
			defer conn.Release()
			return postgresTracer{conn.Conn(), true}.trace(ctx, query)
		},
		close: func() {
			reads.Close()
			writes.Close()
		},
	}, nil
}

// poolConnections is the size of each pool. Six pools stay within the primary's max_connections.
const poolConnections = 48

// pool returns connections from one data centre to the server in another or the same. A request takes one round trip:
// the connections are already open, have prepared their statements, and are not pinged before use.
func (p *postgresCentres) pool(ctx context.Context, from, to int) (*pgxpool.Pool, error) {
	config, err := pgxpool.ParseConfig(postgresURL(p.addresses[to]) + "?sslmode=disable")
	if err != nil {
		return nil, err
	}
	config.MaxConns = poolConnections
	config.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false }
	config.AfterConnect = prepareStatements
	config.ConnConfig.DialFunc = func(ctx context.Context, _, address string) (net.Conn, error) {
		return p.links.dial(ctx, from, to, address)
	}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	var group errgroup.Group
	conns := make([]*pgxpool.Conn, poolConnections)
	for i := range conns {
		group.Go(func() (err error) {
			conns[i], err = pool.Acquire(ctx)
			return err
		})
	}
	err = group.Wait()
	for _, conn := range conns {
		if conn != nil {
			conn.Release()
		}
	}
	if err != nil {
		pool.Close()
		return nil, err
	}
	return pool, nil
}

// prepareStatements prepares the read and the write. It also runs an exact search, whose statement pgx then caches.
func prepareStatements(ctx context.Context, conn *pgx.Conn) error {
	for _, statement := range []string{selectPerson, updatePerson} {
		if _, err := conn.Prepare(ctx, statement, statement); err != nil {
			return err
		}
	}
	exact := url.Values{"family": {"a"}, "given": {"a"}, "gender": {"male"}, "birthdate": {"eq2000-01-01"}}
	_, err := postgresTracer{conn, true}.trace(ctx, exact)
	return err
}

func (p *postgresCentres) servers() []*launch.Process { return p.cluster.servers }

func (p *postgresCentres) stop() error {
	defer p.relays.close()
	return p.cluster.stop()
}
