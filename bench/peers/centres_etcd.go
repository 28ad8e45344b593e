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

	"go.etcd.io/etcd/api/v3/version"

	"vertebra/lab/launch"
)

// etcdCentres is etcd with a member in each data centre. Each member advertises a relay in front of its peer port.
type etcdCentres struct {
	etcd
	relays relays
}

func (e *etcdCentres) describe() (title, configuration string) {
	return "etcd", "Version " + version.Version + ", with its default timeouts and its leader moved to dc1.\n" +
		"Clients use their own member, and reads are linearizable. A majority syncs each write.\n" +
		"It has no searches, and gets reads in their place."
}

func (e *etcdCentres) deploy(ctx context.Context, dir string, addresses []string, l links) error {
	e.advertised = addresses[2*voters : 3*voters]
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

func (e *etcdCentres) open(_ context.Context, centre int) (site, error) {
	conn, err := dialEtcd(e.endpoints[centre])
	if err != nil {
		return site{}, err
	}
	c := etcdClient{conn, conn}
	return site{read: c.read, write: c.write, close: func() { _ = conn.Close() }}, nil
}

func (e *etcdCentres) servers() []*launch.Process { return e.members }

func (e *etcdCentres) stop() error {
	defer e.relays.close()
	return e.etcd.stop()
}
