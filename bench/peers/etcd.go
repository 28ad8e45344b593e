package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"vertebra/lab/launch"
)

// etcd is three members of the version that go.mod names, built from its module.
type etcd struct {
	batchSizes
	members   []*launch.Process
	endpoints []string
	// If leads is set, clients send their writes to the leader.
	leads bool
	// If set, advertised holds the addresses at which the members reach each other, in place of their own.
	advertised []string
}

func (e *etcd) name() string { return "etcd" }

func (e *etcd) start(ctx context.Context, dir string, addresses []string) error {
	binary := filepath.Join(dir, "etcd")
	build := exec.CommandContext(ctx, "go", "build", "-o", binary, "go.etcd.io/etcd/server/v3")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: building it: %v: %s", errMissing, err, out)
	}
	var cluster, advertised []string
	for k := range voters {
		address := addresses[2*k]
		if e.advertised != nil {
			address = e.advertised[k]
		}
		advertised = append(advertised, "http://"+address)
		cluster = append(cluster, fmt.Sprintf("e%d=%s", k, advertised[k]))
	}
	for k := range voters {
		peer, client := "http://"+addresses[2*k], "http://"+addresses[2*k+1]
		data := filepath.Join(dir, fmt.Sprintf("e%d", k))
		if err := os.MkdirAll(data, 0o700); err != nil {
			return err
		}
		p, err := run(data+".log", nil, binary, "--name", fmt.Sprintf("e%d", k), "--data-dir", data, "--log-level", "error",
			"--listen-peer-urls", peer, "--initial-advertise-peer-urls", advertised[k],
			"--listen-client-urls", client, "--advertise-client-urls", client,
			"--initial-cluster", strings.Join(cluster, ","), "--initial-cluster-state", "new", "--quota-backend-bytes", fmt.Sprint(8<<30))
		if err != nil {
			return err
		}
		e.members, e.endpoints = append(e.members, p), append(e.endpoints, client)
	}
	return await(ctx, func(ctx context.Context) error {
		clients, closeAll, err := e.connect(ctx, unary, voters)
		if err != nil {
			return err
		}
		defer closeAll()
		for _, c := range clients {
			if _, err := c.read(ctx, "ready"); err != nil && !errors.Is(err, errAbsent) {
				return err
			}
		}
		return nil
	})
}

func (e *etcd) processes() []int { return pidsOf(e.members) }
func (e *etcd) stop() error      { return stopAll(e.members) }

// connect returns clients with connections of their own or, if they are streamed, with one batcher for each member.
func (e *etcd) connect(ctx context.Context, kind clientKind, n int) (clients []client, closeAll func(), err error) {
	if kind == unary {
		connections, closeAll, err := e.connections(ctx, n)
		for _, c := range connections {
			clients = append(clients, c)
		}
		return clients, closeAll, err
	}
	connections, closeAll, err := e.connections(ctx, min(n, voters))
	if err != nil {
		return nil, nil, err
	}
	var senders [][]batchFunc
	for _, c := range connections {
		senders = append(senders, slices.Repeat([]batchFunc{c.transact}, batchesInFlight))
	}
	clients, closeAll = batchedClients(ctx, n, &e.batchSizes, senders, closeAll)
	return clients, closeAll, nil
}

// connections spreads clients over the members. Like Vertebra's clients, they read from their member and may write to
// the leader.
func (e *etcd) connections(ctx context.Context, n int) (clients []etcdClient, closeAll func(), err error) {
	var opened []*clientv3.Client
	closeAll = func() {
		for _, c := range opened {
			_ = c.Close() // no request is in progress
		}
	}
	dial := func(endpoint string) (*clientv3.Client, error) {
		c, err := dialEtcd(endpoint)
		if err == nil {
			opened = append(opened, c)
		}
		return c, err
	}
	var leader string
	for k := range n {
		own, err := dial(e.endpoints[k%voters])
		if err == nil && e.leads && leader == "" {
			leader, err = e.leader(ctx, own)
		}
		writes := own
		if err == nil && e.leads && leader != e.endpoints[k%voters] {
			writes, err = dial(leader)
		}
		if err != nil {
			closeAll()
			return nil, nil, err
		}
		clients = append(clients, etcdClient{own, writes})
	}
	return clients, closeAll, nil
}

func dialEtcd(endpoint string) (*clientv3.Client, error) {
	config := clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop(), DialOptions: dialOptions()}
	return clientv3.New(config)
}

// leader returns the endpoint of the member that leads.
func (e *etcd) leader(ctx context.Context, c *clientv3.Client) (string, error) {
	for _, endpoint := range e.endpoints {
		if status, err := c.Status(ctx, endpoint); err == nil && status.Leader == status.Header.MemberId {
			return endpoint, nil
		}
	}
	return "", errors.New("etcd has no leader")
}

// etcdClient reads linearizably, which is etcd's default.
type etcdClient struct{ reads, writes clientv3.KV }

var errAbsent = errors.New("no such key")

func (c etcdClient) read(ctx context.Context, key string) ([]byte, error) {
	response, err := c.reads.Get(ctx, key)
	switch {
	case err != nil:
		return nil, err
	case len(response.Kvs) == 0:
		return nil, errAbsent
	}
	return response.Kvs[0].Value, nil
}

func (c etcdClient) write(ctx context.Context, key string, value []byte) error {
	_, err := c.writes.Put(ctx, key, string(value))
	return err
}

// transact performs a batch as one transaction, which is linearizable and has no raft entry if it only reads. etcd
// rejects a transaction that writes a key twice, so the last write of a key replaces the others, which are concurrent.
func (c etcdClient) transact(ctx context.Context, batch []*operation) error {
	kv, ops, written := c.reads, make([]clientv3.Op, 0, len(batch)), map[string]int{}
	var reads []*operation
	for _, o := range batch {
		if !o.write {
			reads, ops = append(reads, o), append(ops, clientv3.OpGet(o.key))
		}
	}
	for _, o := range batch {
		if !o.write {
			continue
		}
		put := clientv3.OpPut(o.key, string(o.value))
		if i, found := written[o.key]; found {
			ops[i] = put
		} else {
			written[o.key] = len(ops)
			kv, ops = c.writes, append(ops, put)
		}
	}
	response, err := kv.Txn(ctx).Then(ops...).Commit()
	if err != nil {
		return err
	}
	for i, o := range reads {
		found := response.Responses[i].GetResponseRange().GetKvs()
		if len(found) == 0 {
			return errAbsent
		}
		o.value = found[0].Value
	}
	return nil
}
