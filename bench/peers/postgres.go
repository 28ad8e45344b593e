package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/jackc/pgx/v5"

	"vertebra/lab/launch"
)

// postgres is a primary with one synchronous standby. It stores jsonb keyed by NHS number.
type postgres struct {
	batchSizes
	servers []*launch.Process
	port    string
}

func (p *postgres) name() string { return "postgres" }

// programs finds a PostgreSQL program. Debian installs them outside PATH.
func programs(name string) (string, error) {
	if path, err := exec.LookPath(name); err == nil {
		return path, nil
	}
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/" + name) // the pattern is well formed
	if len(found) == 0 {
		return "", fmt.Errorf("%w: no %s", errMissing, name)
	}
	return found[len(found)-1], nil
}

// owner returns the user to run the servers as, because PostgreSQL does not run as root.
func owner() (*syscall.Credential, error) {
	if os.Geteuid() != 0 {
		return nil, nil
	}
	u, err := user.Lookup("postgres")
	if err != nil {
		return nil, fmt.Errorf("%w: it does not run as root, and there is no user postgres", errMissing)
	}
	uid, err := strconv.ParseUint(u.Uid, 10, 32)
	if err != nil {
		return nil, err
	}
	gid, err := strconv.ParseUint(u.Gid, 10, 32)
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, err
}

func (p *postgres) start(ctx context.Context, dir string, addresses []string) error {
	return p.startServers(ctx, dir, addresses, addresses[:1], "synchronous_standby_names=*", "synchronous_commit=on")
}

// startServers starts a primary with the given settings at the first address, and standbys at the following ones.
// upstreams has the address at which each standby reaches the primary. The standbys are called standby1, standby2 and
// so on.
func (p *postgres) startServers(ctx context.Context, dir string, addresses, upstreams []string, settings ...string) error {
	var paths [3]string
	for i, name := range []string{"initdb", "pg_basebackup", "postgres"} {
		path, err := programs(name)
		if err != nil {
			return err
		}
		paths[i] = path
	}
	as, err := owner()
	if err != nil {
		return err
	}
	if as != nil {
		if err := errors.Join(os.Chmod(filepath.Dir(dir), 0o755), os.Chown(dir, int(as.Uid), int(as.Gid))); err != nil {
			return err
		}
	}
	call := func(program string, arguments ...string) error {
		c := exec.CommandContext(ctx, program, arguments...)
		c.SysProcAttr, c.Dir = &syscall.SysProcAttr{Credential: as}, dir
		if out, err := c.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", filepath.Base(program), err, out)
		}
		return nil
	}
	ports := make([]string, 1+len(upstreams))
	for i := range ports {
		if _, ports[i], err = net.SplitHostPort(addresses[i]); err != nil {
			return err
		}
	}
	p.port = ports[0]
	primary := filepath.Join(dir, "primary")
	if err := call(paths[0], "-D", primary, "-U", "postgres", "--auth", "trust", "--no-sync", "--encoding", "UTF8", "--locale", "C"); err != nil {
		return err
	}
	server := func(data, port string, settings ...string) error {
		arguments := []string{"-D", data, "-p", port, "-c", "listen_addresses=127.0.0.1", "-c", "unix_socket_directories=", "-c", "max_connections=600",
			"-c", "shared_buffers=1GB", "-c", "max_wal_size=4GB"}
		for _, s := range settings {
			arguments = append(arguments, "-c", s)
		}
		started, err := run(data+".log", as, paths[2], arguments...)
		p.servers = append(p.servers, started)
		return err
	}
	if err := server(primary, ports[0], settings...); err != nil {
		return err
	}
	if err := await(ctx, p.answers); err != nil {
		return err
	}
	for k, upstream := range upstreams {
		name := fmt.Sprintf("standby%d", k+1)
		standby := filepath.Join(dir, name)
		err := call(paths[1], "-d", p.source(), "-D", standby, "--write-recovery-conf", "--checkpoint=fast", "--no-sync")
		if err != nil {
			return err
		}
		source := fmt.Sprintf("primary_conninfo=%s?application_name=%s", postgresURL(upstream), name)
		if err := server(standby, ports[k+1], source, "hot_standby_feedback=on"); err != nil {
			return err
		}
	}
	return await(ctx, p.prepare)
}

func postgresURL(address string) string { return "postgresql://postgres@" + address + "/postgres" }

// source returns the primary's connection string.
func (p *postgres) source() string {
	return "host=127.0.0.1 user=postgres dbname=postgres sslmode=disable port=" + p.port
}

func (p *postgres) dial(ctx context.Context) (*pgx.Conn, error) { return pgx.Connect(ctx, p.source()) }

func (p *postgres) answers(ctx context.Context) error {
	conn, err := p.dial(ctx)
	if err != nil {
		return err
	}
	return conn.Close(ctx)
}

// prepare creates the tables once every standby is synchronous. Until then, commits would block.
func (p *postgres) prepare(ctx context.Context) error {
	conn, err := p.dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	var synchronous int
	const count = `SELECT count(*) FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum')`
	if err := conn.QueryRow(ctx, count).Scan(&synchronous); err != nil {
		return err
	}
	if synchronous < len(p.servers)-1 {
		return errors.New("a standby is not synchronous yet")
	}
	_, err = conn.Exec(ctx, strings.TrimSpace(schema))
	return err
}

// schema is a table of records.
const schema = `
CREATE EXTENSION IF NOT EXISTS pg_trgm;
CREATE EXTENSION IF NOT EXISTS fuzzystrmatch;
CREATE TABLE IF NOT EXISTS patient (nhs text PRIMARY KEY, body jsonb NOT NULL);
` + peopleSchema + `;`

func (p *postgres) processes() []int { return pidsOf(p.servers) }

// stop ends the standbys first: the primary waits for them.
func (p *postgres) stop() error {
	var all []*launch.Process
	for _, server := range p.servers {
		all = append([]*launch.Process{server}, all...)
	}
	return stopAll(all)
}

// connect returns clients with a connection each or, if they are streamed, with as many batchers as the other systems
// have. A connection runs one batch at a time, so each batcher has several.
func (p *postgres) connect(ctx context.Context, kind clientKind, n int) (clients []client, closeAll func(), err error) {
	if kind == unary {
		connections, closeAll, err := p.connections(ctx, n)
		for _, c := range connections {
			clients = append(clients, postgresClient{c})
		}
		return clients, closeAll, err
	}
	senders := make([][]batchFunc, min(n, voters))
	connections, closeAll, err := p.connections(ctx, len(senders)*batchesInFlight)
	if err != nil {
		return nil, nil, err
	}
	for i, c := range connections {
		senders[i/batchesInFlight] = append(senders[i/batchesInFlight], postgresClient{c}.pipeline)
	}
	clients, closeAll = batchedClients(ctx, n, &p.batchSizes, senders, closeAll)
	return clients, closeAll, nil
}

func (p *postgres) connections(ctx context.Context, n int) (connections []*pgx.Conn, closeAll func(), err error) {
	closeAll = func() {
		for _, c := range connections {
			_ = c.Close(context.WithoutCancel(ctx))
		}
	}
	for range n {
		c, err := p.dial(ctx)
		if err != nil {
			closeAll()
			return nil, nil, err
		}
		connections = append(connections, c)
	}
	return connections, closeAll, nil
}

// postgresClient has prepared statements: pgx keeps them by their text.
type postgresClient struct{ *pgx.Conn }

const (
	// selectPatient returns text, the form that an application would return.
	selectPatient = `SELECT body::text FROM patient WHERE nhs = $1`
	upsertPatient = `INSERT INTO patient VALUES ($1, $2) ON CONFLICT (nhs) DO UPDATE SET body = excluded.body`
)

func (c postgresClient) read(ctx context.Context, key string) (body []byte, err error) {
	err = c.QueryRow(ctx, selectPatient, key).Scan(&body)
	return body, err
}

func (c postgresClient) write(ctx context.Context, key string, value []byte) error {
	_, err := c.Exec(ctx, upsertPatient, key, value)
	return err
}

// pipeline sends a batch's statements in one round trip. They form one transaction, so they share a commit.
func (c postgresClient) pipeline(ctx context.Context, batch []*operation) error {
	var statements pgx.Batch
	for _, o := range batch {
		if o.write {
			statements.Queue(upsertPatient, o.key, o.value)
		} else {
			statements.Queue(selectPatient, o.key).QueryRow(func(row pgx.Row) error { return row.Scan(&o.value) })
		}
	}
	return c.SendBatch(ctx, &statements).Close()
}
