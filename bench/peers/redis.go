package main

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"

	goredis "github.com/redis/go-redis/v9"

	"vertebra/lab/launch"
)

// redis is a single server that syncs each write before responding. It has no replica, since Redis would not wait for
// the replica's sync.
type redis struct {
	server  *launch.Process
	address string
}

func (r *redis) name() string { return "redis" }

func (r *redis) start(ctx context.Context, dir string, addresses []string) error {
	binary, err := exec.LookPath("redis-server")
	if err != nil {
		return fmt.Errorf("%w: %v", errMissing, err)
	}
	r.address = addresses[0]
	_, port, err := net.SplitHostPort(r.address)
	if err != nil {
		return err
	}
	r.server, err = run(filepath.Join(dir, "redis.log"), nil, binary, "--bind", "127.0.0.1", "--port", port, "--dir", dir,
		"--save", "", "--appendonly", "yes", "--appendfsync", "always")
	if err != nil {
		return err
	}
	c := goredis.NewClient(&goredis.Options{Addr: r.address})
	defer c.Close()
	return await(ctx, func(ctx context.Context) error { return c.Ping(ctx).Err() })
}

func (r *redis) processes() []int { return pidsOf([]*launch.Process{r.server}) }
func (r *redis) stop() error      { return stopAll([]*launch.Process{r.server}) }

func (r *redis) connect(_ context.Context, _ clientKind, n int) (clients []client, closeAll func(), err error) {
	c := goredis.NewClient(&goredis.Options{Addr: r.address, PoolSize: n, MinIdleConns: n})
	for range n {
		clients = append(clients, redisClient{c})
	}
	return clients, func() { _ = c.Close() }, nil
}

// redisClient uses one of as many connections as there are clients.
type redisClient struct{ *goredis.Client }

func (c redisClient) read(ctx context.Context, key string) ([]byte, error) {
	return c.Get(ctx, key).Bytes()
}

func (c redisClient) write(ctx context.Context, key string, value []byte) error {
	return c.Set(ctx, key, value, 0).Err()
}
