package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"github.com/tidwall/gjson"

	"vertebra/api/server/edge"
	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/certs"
)

const (
	// maxResponseBytes limits the size of a response. The status of a thousand shards is about 1 MB, and a patient's
	// history can be larger.
	maxResponseBytes = 256 << 20
	// maxComparisonBytes bounds one line of a comparison.
	maxComparisonBytes = 1 << 20
	// dialTimeout is how long a node may take to accept a connection before the next
	// address is tried.
	dialTimeout = 3 * time.Second
	// probeTimeout is the timeout of a health probe, and the delay before a command reports a slow request. The next
	// node is probed after a fifth of it.
	probeTimeout = 5 * time.Second
)

// Path prefixes of the cluster API and the service API on the admin port.
const (
	clusterPrefix  = "/cluster/v1/"
	servicesPrefix = "/admin/v1/"
)

// operatorClient is a client of the admin API under one path prefix. It sends each request once, to one node, because a
// request without a response may still have taken effect. Before each request it therefore probes the nodes and picks
// the first healthy one.
type operatorClient struct {
	addresses    []string
	scheme, base string
	http         *http.Client
	// headers are sent with every request.
	headers http.Header
	// probeTimeout is probeTimeout, except in tests.
	probeTimeout time.Duration
	// If set, awaits is called when a response is slow.
	onSlow func(address string)
}

// newOperatorClient returns a client that uses the TLS configuration over, or plain HTTP if that is nil. It ignores
// proxy variables, because requests carry NHS numbers and secrets.
func newOperatorClient(addresses []string, base string, over *tls.Config) *operatorClient {
	scheme := "http"
	if over != nil {
		scheme = "https"
	}
	return &operatorClient{addresses: addresses, scheme: scheme, base: base, probeTimeout: probeTimeout, http: &http.Client{
		Transport: &http.Transport{
			DialContext: (&net.Dialer{Timeout: dialTimeout}).DialContext, TLSClientConfig: over, TLSHandshakeTimeout: dialTimeout,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

func (c *operatorClient) close() { c.http.CloseIdleConnections() }

// status returns the cluster status from the first node that can provide it.
func (c *operatorClient) status(ctx context.Context) (s placement.Status, err error) {
	found, err := c.find(ctx)
	if err == nil && !found.healthy {
		err = c.call(ctx, http.MethodGet, "status", nil, &s) // to obtain the node's error
	} else if err == nil {
		err = json.Unmarshal(found.body, &s)
	}
	return s, err
}

// call sends a request and decodes the response. An error response is returned as a *callError.
func (c *operatorClient) call(ctx context.Context, method, path string, body, into any) error {
	ctx, cancel := context.WithTimeout(ctx, clusterCallTimeout+dialTimeout)
	defer cancel()
	answer, err := c.send(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if err := json.NewDecoder(io.LimitReader(answer.Body, maxResponseBytes)).Decode(into); err != nil {
		return fmt.Errorf("%s: invalid response: %w", answer.Request.URL.Host, err)
	}
	return nil
}

// send sends a request and returns the response if its status is 200. The caller must close the body.
func (c *operatorClient) send(ctx context.Context, method, path string, body any) (*http.Response, error) {
	encoded, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	if _, err := c.find(ctx); err != nil {
		return nil, err
	}
	address := c.addresses[0]
	request, err := http.NewRequestWithContext(ctx, method, c.scheme+"://"+address+c.base+path, nil)
	if err != nil {
		return nil, err
	}
	for name := range c.headers {
		request.Header.Set(name, c.headers.Get(name))
	}
	if method != http.MethodGet {
		// Leave GetBody unset, so that net/http cannot retry the request on another connection.
		request.Body, request.ContentLength = io.NopCloser(bytes.NewReader(encoded)), int64(len(encoded))
		request.Header.Set("Content-Type", "application/json")
	}
	if c.onSlow != nil {
		defer time.AfterFunc(c.probeTimeout, func() { c.onSlow(address) }).Stop()
	}
	answer, err := c.http.Do(request)
	if err != nil {
		return nil, explainTransportError(address, err)
	}
	if answer.StatusCode == http.StatusOK {
		return answer, nil
	}
	defer answer.Body.Close()
	failed := &callError{Status: answer.StatusCode}
	text, err := io.ReadAll(io.LimitReader(answer.Body, maxClusterBytes))
	if err == nil && json.Unmarshal(text, failed) == nil && failed.Text == "" {
		failed.Text = outcomeText(text)
	}
	switch {
	case failed.Text == edge.NoSuchPath:
		failed.Text = fmt.Sprintf("%s is a node's port for clients: set --admin or VERTEBRA_OPERATOR_ADMIN to its admin port", answer.Request.URL.Host)
	case bytes.Contains(text, []byte("HTTP request to an HTTPS server")):
		failed.Text = fmt.Sprintf("%s requires TLS: if it is a node's admin port, set --certs to a directory with an operator's certificate", answer.Request.URL.Host)
	case failed.Text == "":
		failed.Text = fmt.Sprintf("%s returned %s: is it the admin port of a node?", answer.Request.URL.Host, answer.Status)
	}
	return nil, failed
}

// health is the result of probing one node.
type health struct {
	at      int // index into the addresses
	healthy bool
	body    []byte
	err     error // set if there was no response
}

// find probes the nodes and moves a healthy one to the front of c.addresses. Failing that, it picks the first that
// responds, whose error will best explain the problem. An unresponsive node does not stop others from being probed.
func (c *operatorClient) find(ctx context.Context) (found health, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	heard := make(chan health, len(c.addresses))
	var next <-chan time.Time
	asked, errs := 0, make([]error, len(c.addresses))
	found.at = len(c.addresses)
	for missing := len(c.addresses); missing > 0; {
		if asked < len(c.addresses) {
			go func(at int, address string) { heard <- c.probe(ctx, at, address) }(asked, c.addresses[asked])
			asked, next = asked+1, time.After(c.probeTimeout/5)
		}
		select {
		case <-next:
		case h := <-heard:
			if missing--; h.healthy {
				missing = 0
			}
			if errs[h.at] = h.err; h.healthy || h.err == nil && h.at < found.at {
				found = h
			}
		}
	}
	if found.at == len(c.addresses) {
		return found, errors.Join(errs...)
	}
	address := c.addresses[found.at]
	c.addresses = slices.Insert(slices.Delete(slices.Clone(c.addresses), found.at, found.at+1), 0, address)
	return found, nil
}

// probe probes one node: its status for the cluster API, or /readyz for the service API. It must not read c.addresses,
// because it may still be running when find reorders them.
func (c *operatorClient) probe(ctx context.Context, at int, address string) health {
	ctx, cancel := context.WithTimeoutCause(ctx, c.probeTimeout, errProbeTimeout)
	defer cancel()
	path := clusterPrefix + "status"
	if c.base == servicesPrefix {
		path = "/readyz"
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.scheme+"://"+address+path, nil)
	if err != nil {
		return health{at: at, err: err}
	}
	var said []byte
	answer, err := c.http.Do(request)
	if err == nil {
		said, err = io.ReadAll(io.LimitReader(answer.Body, maxResponseBytes))
		_ = answer.Body.Close()
	}
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		return health{at: at, err: explainTransportError(address, err)}
	}
	return health{at: at, healthy: answer.StatusCode == http.StatusOK, body: said}
}

// errProbeTimeout means that a health probe timed out.
var errProbeTimeout = errors.New("the node did not respond in time")

// explainTransportError adds advice to a transport error. The most common cause is a wrong address.
func explainTransportError(address string, err error) error {
	var of *url.Error
	if errors.As(err, &of) {
		err = of.Err // without the URL
	}
	var op *net.OpError
	switch {
	case errors.As(err, &op) && op.Op == "dial": // the request was never sent
		return fmt.Errorf("%s cannot be reached (%w): check that the node is up and that --admin or VERTEBRA_OPERATOR_ADMIN is its admin port", address, err)
	case errors.Is(err, context.DeadlineExceeded): // the node has just passed its probe
		return fmt.Errorf("the request to %s timed out and may have taken effect: look at the status before you try again (%w)", address, err)
	case errors.Is(err, errProbeTimeout), errors.Is(err, context.Canceled), errors.As(err, new(*tls.CertificateVerificationError)):
		return fmt.Errorf("%s: %w", address, err)
	case strings.Contains(err.Error(), "malformed HTTP"): // this error is untyped and quotes the response
		err = errors.New("no HTTP")
	}
	return fmt.Errorf("%s did not answer as a node's admin port does (%w): if it is one, look at the status before you try again", address, err)
}

// outcomeText returns the message of an OperationOutcome's first issue.
func outcomeText(body []byte) string {
	issue := gjson.GetBytes(body, "issue.0")
	return cmp.Or(issue.Get("diagnostics").Str, issue.Get("details.text").Str, issue.Get("details.coding.0.display").Str)
}

// compare runs a replica comparison and calls each for every result. It fails unless it receives the final line.
func (c *operatorClient) compare(ctx context.Context, each func(comparisonLine)) error {
	answer, err := c.send(ctx, http.MethodPost, "check", struct{}{})
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	lines := bufio.NewScanner(answer.Body)
	lines.Buffer(nil, maxComparisonBytes)
	for lines.Scan() {
		var line comparisonLine
		if err := json.Unmarshal(lines.Bytes(), &line); err != nil {
			return fmt.Errorf("invalid response: %w", err)
		}
		switch {
		case !line.End:
			each(line)
		case line.Error != "":
			return errors.New(line.Error)
		default:
			return nil
		}
	}
	return cmp.Or(lines.Err(), errors.New("the response ended early"))
}

// Environment variables, without their prefix, that only admin commands read.
const (
	operatorAdmin = "OPERATOR_ADMIN"
	operatorCerts = "OPERATOR_CERTS"
)

// operator is the base of the admin commands. It holds the flags for connecting to a node's admin port.
type operator struct {
	*program
	admin   []string
	certs   string
	flagSet *pflag.FlagSet
}

// flags adds --admin and --certs to a command's flags.
func (o *operator) flags(flags *pflag.FlagSet) {
	o.flagSet = flags
	flags.StringSliceVar(&o.admin, "admin", []string{"127.0.0.1:7070"}, "admin addresses of one or more nodes; also VERTEBRA_OPERATOR_ADMIN or VERTEBRA_ADMIN")
	flags.StringVar(&o.certs, "certs", "", "directory with clients-ca.pem, operator.pem and operator.key, for connecting over TLS; also VERTEBRA_OPERATOR_CERTS")
}

// dial returns a client for the nodes given by the flags, the environment or the default, in that order. The client
// reports slow responses on standard error. Other flags are deliberately not read from the environment, where a --force
// could be forgotten.
func (o *operator) dial(base string) (*operatorClient, error) {
	addresses := o.admin
	// VERTEBRA_ADMIN also sets the listening address of serve, so the unambiguous variable takes precedence.
	if named := cmp.Or(variable(o.environ, operatorAdmin), variable(o.environ, "ADMIN")); named != "" && !o.flagSet.Changed("admin") {
		addresses = strings.Split(named, ",")
	}
	if len(addresses) == 0 { // --admin "", typically from an unset shell variable
		return nil, usageError(&settingError{"admin", "names no address"})
	}
	for _, address := range addresses {
		if err := checkAddress(address); err != nil {
			return nil, usageError(&settingError{"admin", err.Error()})
		}
	}
	var over *tls.Config
	if dir := cmp.Or(o.certs, variable(o.environ, operatorCerts)); dir != "" {
		var err error
		if over, err = certs.Client(dir, certs.Operator); err != nil {
			return nil, usageError(&settingError{"certs", err.Error()})
		}
	}
	client := newOperatorClient(addresses, base, over)
	client.onSlow = func(address string) {
		fmt.Fprintf(o.stderr, "vertebra: still waiting for a response from %s\n", address)
	}
	return client, nil
}

// variable returns the value of a VERTEBRA_* variable, or "".
func variable(environ []string, name string) string {
	for _, v := range environ {
		if value, ok := strings.CutPrefix(v, environPrefix+name+"="); ok {
			return value
		}
	}
	return ""
}

// call sends a request to the service API and decodes the response. Status 400 is a usage error.
func (o *operator) call(ctx context.Context, method, path string, body, into any) error {
	client, err := o.dial(servicesPrefix)
	if err != nil {
		return err
	}
	defer client.close()
	return usage(client.call(ctx, method, path, body, into))
}

// stream is like call, but passes the response to read, because it may not fit in memory.
func (o *operator) stream(ctx context.Context, path string, headers http.Header, body any, read func(*http.Response) error) error {
	client, err := o.dial(servicesPrefix)
	if err != nil {
		return err
	}
	defer client.close()
	client.headers = headers
	answer, err := client.send(ctx, http.MethodPost, path, body)
	if err != nil {
		return usage(err)
	}
	defer answer.Body.Close()
	return read(answer)
}

// usage converts a 400 response to a usage error.
func usage(err error) error {
	if failed, ok := errors.AsType[*callError](err); ok && failed.Status == http.StatusBadRequest {
		return usageError(err)
	}
	return err
}

// readLine reads a line from standard input and trims its white space. Sensitive arguments are passed this way to keep
// them out of process lists and shell history.
func (o *operator) readLine(most int64) (string, error) {
	line, err := bufio.NewReader(io.LimitReader(o.stdin, most)).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	return strings.TrimSpace(line), nil
}
