package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"vertebra/api/leaders"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/bench/meter"
	"vertebra/lab/launch"
)

// voters is how many copies every replicated system keeps.
const voters = 3

// vertebra is a three-node cluster, with versions, request ids, postings and access control enabled.
type vertebra struct {
	batchSizes
	recordVersions
	binary string
	// shards is 0 for the default number.
	shards int
	leases bool
	// If defaults is set, the nodes keep their default number of shards and their default read leases.
	defaults bool
	// If set, wanFile is the file of simulated links, and each node has a data centre of its own.
	wanFile string
	// If leads is set, clients send writes directly to the shard's leader.
	leads bool
	nodes []*launch.Process
	http  []string
	grpc  []string
	admin []meter.Server
	// apart is the in-process node for throughIndex, or nil.
	apart   *alone
	isApart bool
	// isServed reports whether any measurement needs the server processes.
	isServed bool
}

func newVertebra(s settings) *vertebra {
	isApart := s.Workload == workloadTrace && slices.Contains(s.Through, throughIndex)
	return &vertebra{
		binary: s.binary, shards: s.shards, leases: s.leases, leads: s.leads,
		isApart: isApart, isServed: !isApart || len(s.Through) > 1,
	}
}

func (v *vertebra) name() string {
	if v.defaults {
		return "vertebra-defaults"
	}
	return "vertebra"
}

// nodePorts is the number of a node's addresses: HTTP, gRPC, admin, peer and gossip, in that order.
const nodePorts = 5

func nodeID(k int) string { return fmt.Sprintf("n%d", k+1) }

func (v *vertebra) start(ctx context.Context, dir string, addresses []string) (err error) {
	if v.isApart {
		if v.apart, err = startAlone(ctx, filepath.Join(dir, "alone"), v.shards); err != nil {
			return err
		}
	}
	if !v.isServed {
		return nil
	}
	for k := range voters {
		a := addresses[nodePorts*k:]
		id, dc := nodeID(k), centreName(0)
		if v.wanFile != "" {
			dc = centreName(k)
		}
		arguments := []string{"serve", "--node-id", id, "--dc", dc, "--data", filepath.Join(dir, id),
			"--http", a[0], "--grpc", a[1], "--admin", a[2], "--peer", a[3], "--gossip", a[4], "--access", "gateway",
			"--bootstrap-expect", fmt.Sprint(voters), "--join", addresses[4]}
		if v.shards != 0 {
			arguments = append(arguments, "--shards", fmt.Sprint(v.shards))
		}
		if v.wanFile != "" {
			arguments = append(arguments, "--wan", v.wanFile)
		}
		if v.leases {
			arguments = append(arguments, "--read-leases")
		}
		p, err := run(filepath.Join(dir, id+".log"), nil, v.binary, arguments...)
		if err != nil {
			return err
		}
		v.nodes, v.http, v.grpc = append(v.nodes, p), append(v.http, a[0]), append(v.grpc, a[1])
		v.admin = append(v.admin, meter.Server{Admin: a[2]})
	}
	for _, address := range v.http {
		if err := await(ctx, func(ctx context.Context) error { return isReady(ctx, security{}, address) }); err != nil {
			return err
		}
	}
	return nil
}

func isReady(ctx context.Context, sec security, address string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, sec.url(address)+"/readyz", nil)
	if err != nil {
		return err
	}
	request.Close = true
	response, err := sec.httpClient(1).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return nil
}

func (v *vertebra) processes() []int { return pidsOf(v.nodes) }
func (v *vertebra) stop() error      { return errors.Join(stopAll(v.nodes), v.apart.stop()) }

// caller adds the gateway headers of an application that may load and read records.
func caller(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "nhsd-access-mode", "privileged-application-restricted",
		"nhsd-application-id", "peers", "nhsd-scopes", "vertebra:load")
}

// connections routes a client's requests: Node for reads, and Of for a patient's writes.
type connections interface {
	Node() *grpc.ClientConn
	Of(nhsNumber string) *grpc.ClientConn
	Close() error
}

// oneNode is a client that sends everything to its node.
type oneNode struct{ *grpc.ClientConn }

func (n oneNode) Node() *grpc.ClientConn     { return n.ClientConn }
func (n oneNode) Of(string) *grpc.ClientConn { return n.ClientConn }

func (v *vertebra) dial(ctx context.Context, k int) (connections, error) {
	target := "passthrough:///" + v.grpc[k%len(v.grpc)]
	options := append(dialOptions(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if v.leads {
		return leaders.Dial(caller(ctx), target, options...)
	}
	conn, err := grpc.NewClient(target, options...)
	return oneNode{conn}, err
}

// connect spreads clients over the nodes.
func (v *vertebra) connect(ctx context.Context, kind clientKind, n int) (clients []client, closeAll func(), err error) {
	var closers []func()
	closeAll = func() {
		for _, c := range closers {
			c()
		}
	}
	connected := n
	if kind == streamed {
		connected = min(n, len(v.grpc))
	}
	var made []client
	for k := range connected {
		conns, err := v.dial(ctx, k)
		if err != nil {
			closeAll()
			return nil, nil, err
		}
		closers = append(closers, func() { _ = conns.Close() })
		if kind == unary {
			made = append(made, unaryClient{conns})
			continue
		}
		s := &streams{conns: conns, ctx: ctx, sizes: &v.batchSizes, open: map[*grpc.ClientConn]*sharedStream{}}
		s.writes = s
		if k > 0 && v.leads && v.shards != 1 {
			s.writes = made[0].(*streams)
		}
		closers = append(closers, s.close)
		made = append(made, s)
	}
	for k := range n {
		clients = append(clients, made[k%len(made)])
	}
	return clients, closeAll, nil
}

// unaryClient makes one call per operation.
type unaryClient struct{ conns connections }

func (c unaryClient) read(ctx context.Context, key string) ([]byte, error) {
	response, err := vertebrav1.NewLocatorClient(c.conns.Node()).Get(caller(ctx), &vertebrav1.GetRequest{Selection: patientOf(key)})
	return patientIn(response.GetHeld()), err
}

func (c unaryClient) write(ctx context.Context, key string, value []byte) error {
	_, err := vertebrav1.NewLocatorClient(c.conns.Of(key)).Write(caller(ctx), &vertebrav1.WriteRequest{
		Write: &vertebrav1.WriteRequest_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: value}}})
	return err
}

func patientOf(key string) *vertebrav1.Selection {
	return &vertebrav1.Selection{NhsNumber: key, Kinds: []vertebrav1.Kind{vertebrav1.Kind_KIND_PATIENT}}
}

func patientIn(held *vertebrav1.Held) []byte {
	for _, record := range held.GetRecords() {
		return record.GetJson()
	}
	return nil
}

// tracers search through the whole FHIR API, or with nothing in front of the index.
func (v *vertebra) tracers(_ context.Context, n int, t through) (clients []traceClient, closeAll func(), err error) {
	if t == throughIndex {
		for range n {
			clients = append(clients, v.apart)
		}
		return clients, func() {}, nil
	}
	return fhirClients[traceClient](security{}, v.http, n, t == throughBounded)
}

// updaters change people over streams, or in this process.
func (v *vertebra) updaters(ctx context.Context, n int, t through) (clients []updateClient, closeAll func(), err error) {
	if t == throughIndex {
		for range n {
			clients = append(clients, aloneUpdater{v.apart})
		}
		return clients, func() {}, nil
	}
	writers, closeAll, err := v.connect(ctx, streamed, n)
	for _, w := range writers {
		clients = append(clients, putUpdater{w})
	}
	return clients, closeAll, err
}

type aloneUpdater struct{ *alone }

func (u aloneUpdater) update(ctx context.Context, change change) error {
	return u.write(ctx, change.value)
}

type putUpdater struct{ client }

func (u putUpdater) update(ctx context.Context, change change) error {
	return u.write(ctx, numberOf(change.person), change.value)
}
