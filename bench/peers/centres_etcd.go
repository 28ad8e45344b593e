package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/api/v3/version"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"vertebra/lab/launch"
)

// etcdCentres is etcd with a member in each data centre. Each member advertises a relay in front of its peer port.
type etcdCentres struct {
	etcd
	links
	relays relays
}

func (e *etcdCentres) describe() (title, configuration string) {
	return "etcd", "Version " + version.Version + ", with its default timeouts and its leader moved to dc1.\n" +
		"Clients use their own member, and reads are linearizable. A majority syncs each write.\n" +
		"While the member in dc3 reports that it has no leader, its clients use the one in dc2.\n" +
		"It has no searches, and gets reads in their place."
}

func (e *etcdCentres) deploy(ctx context.Context, dir string, addresses []string, l links) error {
	e.links, e.advertised = l, addresses[2*voters:3*voters]
	for centre, address := range e.advertised {
		listener, err := net.Listen("tcp", address)
		if err != nil {
			return err
		}
		e.relays.serve(listener, l, etcdOrigin(e.advertised, centre), centre, addresses[2*centre])
	}
	return e.start(ctx, dir, addresses)
}

// maxPeerHeaderBytes limits the header of a request between etcd's members.
const maxPeerHeaderBytes = 64 << 10

// etcdOrigin identifies the sender of a connection to the member in the data centre to. A member advertises one address
// to all others, so only the request shows the sender: each that carries raft messages has its URL in X-PeerURLs.
//
// Other requests, such as probes and version checks, are not delayed. Their connections are closed after the response,
// so that raft messages cannot reuse them.
func etcdOrigin(advertised []string, to int) originFunc {
	return func(conn io.Reader) (int, io.Reader, error) {
		var head bytes.Buffer
		req, err := http.ReadRequest(bufio.NewReader(io.TeeReader(io.LimitReader(conn, maxPeerHeaderBytes), &head)))
		if err != nil {
			return 0, nil, err
		}
		sender := req.Header.Get("X-PeerURLs")
		if sender == "" {
			closing := bytes.Replace(head.Bytes(), []byte("\r\n"), []byte("\r\nConnection: close\r\n"), 1)
			return to, io.MultiReader(bytes.NewReader(closing), conn), nil
		}
		from := slices.Index(advertised, strings.TrimPrefix(sender, "http://"))
		if from < 0 {
			return 0, nil, errors.New("the sender is not a member")
		}
		return from, io.MultiReader(&head, conn), nil
	}
}

func (e *etcdCentres) load(ctx context.Context, d data, record func(i int) []byte) error {
	return writeAll(ctx, &e.etcd, distantFillers, d.keys, record)
}

func (e *etcdCentres) placeLeaders(ctx context.Context) (string, error) {
	return centreName(bestCentre), await(ctx, e.moveLeader)
}

// moveLeader makes the member in the best data centre the leader.
func (e *etcdCentres) moveLeader(ctx context.Context) error {
	best, err := dialEtcd(e.endpoints[bestCentre])
	if err != nil {
		return err
	}
	defer best.Close()
	status, err := best.Status(ctx, e.endpoints[bestCentre])
	if err != nil || status.Leader == status.Header.MemberId {
		return err
	}
	endpoint, err := e.leader(ctx, best)
	if err != nil {
		return err
	}
	leader, err := dialEtcd(endpoint)
	if err != nil {
		return err
	}
	defer leader.Close()
	_, err = leader.MoveLeader(ctx, status.Header.MemberId)
	return err
}

// open gives the farthest data centre's client a second member. etcd's own balancer would not do: it sends two of three
// requests to other data centres, and keeps using a member that has no leader.
func (e *etcdCentres) open(_ context.Context, centre int) (site, error) {
	own, err := e.dialMember(centre, centre)
	if err != nil {
		return site{}, err
	}
	if centre != farthestCentre {
		return own, nil
	}
	other, err := e.dialMember(centre, middleCentre)
	if err != nil {
		own.close()
		return site{}, err
	}
	return withFallback(own, other), nil
}

// dialMember returns a client in one data centre of the member in the same or another.
func (e *etcdCentres) dialMember(from, to int) (site, error) {
	dial := func(ctx context.Context, address string) (net.Conn, error) { return e.dial(ctx, from, to, address) }
	conn, err := clientv3.New(clientv3.Config{
		Endpoints: []string{e.endpoints[to]}, Logger: zap.NewNop(),
		DialOptions: append(dialOptions(), grpc.WithContextDialer(dial), grpc.WithChainUnaryInterceptor(reportNoLeader)),
	})
	if err != nil {
		return site{}, err
	}
	c := etcdClient{conn, conn}
	return site{read: c.read, write: c.write, close: func() { _ = conn.Close() }}, nil
}

// reportNoLeader strips the gRPC status from the error of a member without a leader, so that the client does not retry
// at that member. It still retries reads after other errors, such as a change of leader.
func reportNoLeader(
	ctx context.Context, method string, req, resp any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
	options ...grpc.CallOption,
) error {
	err := invoke(ctx, method, req, resp, conn, options...)
	if errors.Is(err, rpctypes.ErrGRPCNoLeader) {
		return rpctypes.ErrNoLeader
	}
	return err
}

// withFallback sends a request to the other member if its own has no leader. A member rejects such a request before it
// proposes anything, so a write is safe to repeat.
func withFallback(own, other site) site {
	return site{
		read: func(ctx context.Context, key string) ([]byte, error) {
			value, err := own.read(clientv3.WithRequireLeader(ctx), key)
			if errors.Is(err, rpctypes.ErrNoLeader) {
				return other.read(ctx, key)
			}
			return value, err
		},
		write: func(ctx context.Context, key string, value []byte) error {
			err := own.write(clientv3.WithRequireLeader(ctx), key, value)
			if errors.Is(err, rpctypes.ErrNoLeader) {
				return other.write(ctx, key, value)
			}
			return err
		},
		close: func() {
			own.close()
			other.close()
		},
	}
}

func (e *etcdCentres) servers() []*launch.Process { return e.members }

func (e *etcdCentres) stop() error {
	defer e.relays.close()
	return e.etcd.stop()
}
