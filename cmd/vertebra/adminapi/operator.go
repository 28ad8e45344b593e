package adminapi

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
	"vertebra/cmd/vertebra/cli"
	"vertebra/consensus/dial"
)

const (
	// maxResponseBytes limits the size of a response. The status of a thousand shards is about 1 MB, and a patient's
	// history can be larger.
	maxResponseBytes = 256 << 20
	// maxComparisonBytes bounds one line of a comparison.
	maxComparisonBytes = 1 << 20
	// DialTimeout is how long a node may take to accept a connection before the next
	// address is tried.
	DialTimeout = 3 * time.Second
	// ProbeTimeout is the timeout of a health probe, and the delay before a command reports a slow request. The next
	// node is probed after a fifth of it.
	ProbeTimeout = 5 * time.Second
)

// Path prefixes of the cluster API and the service API on the admin port.
const (
	ClusterPrefix  = "/cluster/v1/"
	ServicesPrefix = "/admin/v1/"
)

// Client is a client of the admin API under one path prefix. It sends each request once, to one node, because a
// request without a response may still have taken effect. Before each request it therefore probes the nodes and picks
// the first healthy one.
type Client struct {
	Addresses    []string
	scheme, base string
	http         *http.Client
	// headers are sent with every request.
	headers http.Header
	// ProbeTimeout is ProbeTimeout, except in tests.
	probeTimeout time.Duration
	// If set, awaits is called when a response is slow.
	onSlow func(address string)
}

// NewClient returns a client that uses the TLS configuration over, or plain HTTP if that is nil. It ignores
// proxy variables, because requests carry NHS numbers and secrets.
func NewClient(addresses []string, base string, over *tls.Config) *Client {
	scheme := "http"
	if over != nil {
		scheme = "https"
	}
	return &Client{Addresses: addresses, scheme: scheme, base: base, probeTimeout: ProbeTimeout, http: &http.Client{
		Transport: &http.Transport{
			DialContext: (&dial.Dialer{Timeout: DialTimeout}).DialContext, TLSClientConfig: over, TLSHandshakeTimeout: DialTimeout,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// Close closes the client's idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Status returns the cluster status from the first node that can provide it.
func (c *Client) Status(ctx context.Context) (s placement.Status, err error) {
	found, err := c.find(ctx)
	if err == nil && !found.healthy {
		err = c.Call(ctx, http.MethodGet, "status", nil, &s) // to obtain the node's error
	} else if err == nil {
		err = json.Unmarshal(found.body, &s)
	}
	return s, err
}

// Call sends a request and decodes the response. An error response is returned as a *CallError.
func (c *Client) Call(ctx context.Context, method, path string, body, into any) error {
	ctx, cancel := dial.WithTimeout(ctx, ClusterCallTimeout+DialTimeout, context.DeadlineExceeded)
	defer cancel()
	resp, err := c.send(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxResponseBytes)).Decode(into); err != nil {
		return fmt.Errorf("%s: invalid response: %w", resp.Request.URL.Host, err)
	}
	return nil
}

// send sends a request and returns the response if its status is 200. The caller must close the body.
func (c *Client) send(ctx context.Context, method, path string, body any) (*http.Response, error) {
	encoded, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	if _, err := c.find(ctx); err != nil {
		return nil, err
	}
	address := c.Addresses[0]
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
	resp, err := c.http.Do(request)
	if err != nil {
		return nil, explainTransportError(address, err)
	}
	if resp.StatusCode == http.StatusOK {
		return resp, nil
	}
	defer resp.Body.Close()
	failed := &CallError{Status: resp.StatusCode}
	text, err := io.ReadAll(io.LimitReader(resp.Body, MaxClusterBytes))
	if err == nil && json.Unmarshal(text, failed) == nil && failed.Text == "" {
		failed.Text = reasonOf(resp.Header, text)
	}
	switch {
	case failed.Text == edge.NoSuchPath:
		failed.Text = fmt.Sprintf("%s is a node's port for clients: set --admin or VERTEBRA_OPERATOR_ADMIN to its admin port", resp.Request.URL.Host)
	case bytes.Contains(text, []byte("HTTP request to an HTTPS server")):
		failed.Text = fmt.Sprintf("%s requires TLS: if it is a node's admin port, set --certs to a directory with an operator's certificate", resp.Request.URL.Host)
	case failed.Text == "":
		failed.Text = fmt.Sprintf("%s returned %s: is it the admin port of a node of this release?",
			resp.Request.URL.Host, resp.Status)
	}
	return nil, failed
}

// health is the result of probing one node.
type health struct {
	at      int // index into the addresses
	healthy bool
	status  int
	body    []byte
	err     error // set if there was no response
}

// find probes the nodes and moves a healthy one to the front of c.addresses. Failing that, it picks the first that
// responds, whose error will best explain the problem. An unresponsive node does not stop others from being probed.
func (c *Client) find(ctx context.Context) (found health, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	heard := make(chan health, len(c.Addresses))
	var next <-chan time.Time
	asked, errs := 0, make([]error, len(c.Addresses))
	found.at = len(c.Addresses)
	for missing := len(c.Addresses); missing > 0; {
		if asked < len(c.Addresses) {
			go func(at int, address string) { heard <- c.probe(ctx, at, address) }(asked, c.Addresses[asked])
			asked, next = asked+1, time.After(c.probeTimeout/5)
		}
		select {
		case <-next:
		case h := <-heard:
			missing--
			if h.healthy {
				missing = 0
			}
			errs[h.at] = h.err
			if h.healthy || h.err == nil && h.at < found.at {
				found = h
			}
		}
	}
	if found.at == len(c.Addresses) {
		return found, errors.Join(errs...)
	}
	address := c.Addresses[found.at]
	c.Addresses = slices.Insert(slices.Delete(slices.Clone(c.Addresses), found.at, found.at+1), 0, address)
	return found, nil
}

// probe probes one node: its status for the cluster API, or /readyz for the service API. It must not read c.addresses,
// because it may still be running when find reorders them.
func (c *Client) probe(ctx context.Context, at int, address string) health {
	if c.base == ServicesPrefix {
		return c.get(ctx, at, address, "/readyz")
	}
	return c.get(ctx, at, address, ClusterPrefix+"status")
}

// get requests a path from one node, and waits for at most the time of a probe.
func (c *Client) get(ctx context.Context, at int, address, path string) health {
	ctx, cancel := dial.WithTimeout(ctx, c.probeTimeout, errProbeTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.scheme+"://"+address+path, nil)
	if err != nil {
		return health{at: at, err: err}
	}
	var text []byte
	resp, err := c.http.Do(request)
	if err == nil {
		text, err = io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
		_ = resp.Body.Close()
	}
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		return health{at: at, err: explainTransportError(address, err)}
	}
	return health{at: at, healthy: resp.StatusCode == http.StatusOK, status: resp.StatusCode, body: text}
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

// OutcomeText returns the message of an OperationOutcome's first issue.
func OutcomeText(body []byte) string {
	issue := gjson.GetBytes(body, "issue.0")
	return cmp.Or(issue.Get("diagnostics").Str, issue.Get("details.text").Str, issue.Get("details.coding.0.display").Str)
}

// reasonOf returns the reason for a rejection by the service API, without the wording of a FHIR error.
func reasonOf(header http.Header, body []byte) string {
	text, detail := OutcomeText(body), header.Get(edge.HeaderErrorDetail)
	// The header is limited to ASCII and in length, so the body is better if it has the same reason.
	if text == edge.NoSuchPath || edge.HeaderText(text) == detail {
		return text
	}
	return cmp.Or(detail, text)
}

// Compare runs a replica comparison and calls each for every result. It fails unless it receives the final line.
func (c *Client) Compare(ctx context.Context, each func(ComparisonLine)) error {
	resp, err := c.send(ctx, http.MethodPost, "check", struct{}{})
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, maxComparisonBytes)
	for lines.Scan() {
		var line ComparisonLine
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
	OperatorAdmin = "OPERATOR_ADMIN"
	OperatorCerts = "OPERATOR_CERTS"
)

// Operator is the base of the admin commands. It holds the flags for connecting to a node's admin port.
type Operator struct {
	*cli.Program
	admin   []string
	certs   string
	FlagSet *pflag.FlagSet
}

// Flags adds --admin and --certs to a command's flags.
func (o *Operator) Flags(flags *pflag.FlagSet) {
	o.FlagSet = flags
	flags.StringSliceVar(&o.admin, "admin", []string{"127.0.0.1:7070"}, "admin addresses of one or more nodes; also VERTEBRA_OPERATOR_ADMIN or VERTEBRA_ADMIN")
	flags.StringVar(&o.certs, "certs", "", "directory with clients-ca.pem, operator.pem and operator.key, for connecting over TLS; also VERTEBRA_OPERATOR_CERTS")
}

// Dial returns a client for the nodes given by the flags, the environment or the default, in that order. The client
// reports slow responses on standard error. Other flags are deliberately not read from the environment, where a --force
// could be forgotten.
func (o *Operator) Dial(base string) (*Client, error) {
	addresses := o.admin
	// VERTEBRA_ADMIN also sets the listening address of serve, so the unambiguous variable takes precedence.
	if named := cmp.Or(Variable(o.Environ, OperatorAdmin), Variable(o.Environ, "ADMIN")); named != "" && !o.FlagSet.Changed("admin") {
		addresses = strings.Split(named, ",")
	}
	if len(addresses) == 0 { // --admin "", typically from an unset shell variable
		return nil, cli.UsageError(&cli.SettingError{Name: "admin", Reason: "names no address"})
	}
	for _, address := range addresses {
		if err := cli.CheckAddress(address); err != nil {
			return nil, cli.UsageError(&cli.SettingError{Name: "admin", Reason: err.Error()})
		}
	}
	var over *tls.Config
	if dir := cmp.Or(o.certs, Variable(o.Environ, OperatorCerts)); dir != "" {
		var err error
		if over, err = certs.Client(dir, certs.Operator); err != nil {
			return nil, cli.UsageError(&cli.SettingError{Name: "certs", Reason: err.Error()})
		}
	}
	client := NewClient(addresses, base, over)
	client.onSlow = func(address string) {
		fmt.Fprintf(o.Stderr, "vertebra: still waiting for a response from %s\n", address)
	}
	return client, nil
}

// Variable returns the value of a VERTEBRA_* variable, or "".
func Variable(environ []string, name string) string {
	for _, v := range environ {
		if value, ok := strings.CutPrefix(v, cli.EnvironPrefix+name+"="); ok {
			return value
		}
	}
	return ""
}

// Call sends a request to the service API and decodes the response. Status 400 is a usage error.
func (o *Operator) Call(ctx context.Context, method, path string, body, into any) error {
	client, err := o.Dial(ServicesPrefix)
	if err != nil {
		return err
	}
	defer client.Close()
	return Usage(client.Call(ctx, method, path, body, into))
}

// Stream is like call, but passes the response to read, because it may not fit in memory.
func (o *Operator) Stream(ctx context.Context, path string, headers http.Header, body any, read func(*http.Response) error) error {
	client, err := o.Dial(ServicesPrefix)
	if err != nil {
		return err
	}
	defer client.Close()
	client.headers = headers
	resp, err := client.send(ctx, http.MethodPost, path, body)
	if err != nil {
		return Usage(err)
	}
	defer resp.Body.Close()
	return read(resp)
}

// Usage converts a 400 response to a usage error.
func Usage(err error) error {
	if failed, ok := errors.AsType[*CallError](err); ok && failed.Status == http.StatusBadRequest {
		return cli.UsageError(err)
	}
	return err
}

// ReadLine reads a line from standard input and trims its white space. Sensitive arguments are passed this way to keep
// them out of process lists and shell history.
func (o *Operator) ReadLine(most int64) (string, error) {
	line, err := bufio.NewReader(io.LimitReader(o.Stdin, most)).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	return strings.TrimSpace(line), nil
}
