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
	// maxAnswerBytes bounds what is read of an answer: a status of a thousand shards takes about
	// 1 MB, all that a person's record ever was may take more.
	maxAnswerBytes = 256 << 20
	// maxComparisonBytes bounds one line of a comparison.
	maxComparisonBytes = 1 << 20
	// dialTimeout is how long a node may take to accept a connection before the next
	// address is tried.
	dialTimeout = 3 * time.Second
	// answerPatience is how long a node may take to say how it is before it counts as silent. From then on it is also
	// said of which node a command awaits the answer. After a fifth of it the next node is asked too.
	answerPatience = 5 * time.Second
)

// underCluster and underServices are where the admin port has the operator's calls about
// the cluster, and those about what its services keep.
const (
	underCluster  = "/cluster/v1/"
	underServices = "/admin/v1/"
)

// operatorClient makes the operator's calls under one path, each at one node and once: what was sent to a node that then
// stands still may have been done. Before each call it therefore asks the nodes how they are, and takes the first that
// is well.
type operatorClient struct {
	addresses    []string
	scheme, base string
	http         *http.Client
	// headers are sent with each call.
	headers http.Header
	// patience is answerPatience, but in tests.
	patience time.Duration
	// awaits is called when an answer takes long; may be nil.
	awaits func(address string)
}

// newOperatorClient goes by no proxy, whatever the environment says: subjects and
// secrets are for the node alone. over is how it meets nodes whose admin port speaks TLS;
// nil for plain HTTP.
func newOperatorClient(addresses []string, base string, over *tls.Config) *operatorClient {
	scheme := "http"
	if over != nil {
		scheme = "https"
	}
	return &operatorClient{addresses: addresses, scheme: scheme, base: base, patience: answerPatience, http: &http.Client{
		Transport: &http.Transport{
			DialContext: (&net.Dialer{Timeout: dialTimeout}).DialContext, TLSClientConfig: over, TLSHandshakeTimeout: dialTimeout,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

func (c *operatorClient) close() { c.http.CloseIdleConnections() }

// status is how the cluster stands, as the first node says that can.
func (c *operatorClient) status(ctx context.Context) (s placement.Status, err error) {
	found, err := c.find(ctx)
	if err == nil && !found.well {
		err = c.call(ctx, http.MethodGet, "status", nil, &s) // which says why not
	} else if err == nil {
		err = json.Unmarshal(found.said, &s)
	}
	return s, err
}

// call makes a call and decodes its answer. An answer that is an error is a callError.
func (c *operatorClient) call(ctx context.Context, method, path string, body, into any) error {
	ctx, cancel := context.WithTimeout(ctx, clusterCallTimeout+dialTimeout)
	defer cancel()
	answer, err := c.send(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if err := json.NewDecoder(io.LimitReader(answer.Body, maxAnswerBytes)).Decode(into); err != nil {
		return fmt.Errorf("%s: the answer is not understood: %w", answer.Request.URL.Host, err)
	}
	return nil
}

// send returns an answer that is no error. Its body must be closed.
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
		// Set by hand, so that net/http cannot send the body again on another connection.
		request.Body, request.ContentLength = io.NopCloser(bytes.NewReader(encoded)), int64(len(encoded))
		request.Header.Set("Content-Type", "application/json")
	}
	if c.awaits != nil {
		defer time.AfterFunc(c.patience, func() { c.awaits(address) }).Stop()
	}
	answer, err := c.http.Do(request)
	if err != nil {
		return nil, noAnswer(address, err)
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
		failed.Text = fmt.Sprintf("%s is a node's port for clients: --admin or VERTEBRA_OPERATOR_ADMIN names its admin port", answer.Request.URL.Host)
	case bytes.Contains(text, []byte("HTTP request to an HTTPS server")):
		failed.Text = fmt.Sprintf("%s speaks TLS: if it is the admin port of a node, --certs names the folder of an operator's certificate", answer.Request.URL.Host)
	case failed.Text == "":
		failed.Text = fmt.Sprintf("%s answers %s: is it the admin port of a node?", answer.Request.URL.Host, answer.Status)
	}
	return nil, failed
}

// health is what a node answered when it was asked how it is.
type health struct {
	at   int // of the addresses
	well bool
	said []byte
	err  error // it gave no answer
}

// find puts the address of a node that is well first, or else of one that answers at all: its own words say best what is wrong.
// A node that is silent is not waited for while there are others.
func (c *operatorClient) find(ctx context.Context) (found health, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	heard := make(chan health, len(c.addresses))
	var next <-chan time.Time
	asked, errs := 0, make([]error, len(c.addresses))
	found.at = len(c.addresses)
	for missing := len(c.addresses); missing > 0; {
		if asked < len(c.addresses) {
			go func(at int, address string) { heard <- c.ask(ctx, at, address) }(asked, c.addresses[asked])
			asked, next = asked+1, time.After(c.patience/5)
		}
		select {
		case <-next:
		case h := <-heard:
			if missing--; h.well {
				missing = 0
			}
			if errs[h.at] = h.err; h.well || h.err == nil && h.at < found.at {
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

// ask asks a node how it is: whether it can say how the cluster stands, or, for what the services keep, whether it
// takes requests. It may still wait for a silent one when the order of the addresses changes.
func (c *operatorClient) ask(ctx context.Context, at int, address string) health {
	ctx, cancel := context.WithTimeoutCause(ctx, c.patience, errSilent)
	defer cancel()
	path := underCluster + "status"
	if c.base == underServices {
		path = "/readyz"
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.scheme+"://"+address+path, nil)
	if err != nil {
		return health{at: at, err: err}
	}
	var said []byte
	answer, err := c.http.Do(request)
	if err == nil {
		said, err = io.ReadAll(io.LimitReader(answer.Body, maxAnswerBytes))
		_ = answer.Body.Close()
	}
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		return health{at: at, err: noAnswer(address, err)}
	}
	return health{at: at, well: answer.StatusCode == http.StatusOK, said: said}
}

// errSilent: something listens at the address, and does not answer.
var errSilent = errors.New("it is silent")

// noAnswer says what to look at when an address gave none: most often it is the wrong one.
func noAnswer(address string, err error) error {
	var of *url.Error
	if errors.As(err, &of) {
		err = of.Err // without the URL
	}
	var op *net.OpError
	switch {
	case errors.As(err, &op) && op.Op == "dial": // nothing listens there, so nothing was sent
		return fmt.Errorf("%s cannot be reached (%w): is the node up, and is this its admin port? --admin or VERTEBRA_OPERATOR_ADMIN names it", address, err)
	case errors.Is(err, context.DeadlineExceeded): // it was well a moment ago
		return fmt.Errorf("%s has the call and gave no answer: look at the status before you try again (%w)", address, err)
	case errors.Is(err, errSilent), errors.Is(err, context.Canceled), errors.As(err, new(*tls.CertificateVerificationError)):
		return fmt.Errorf("%s: %w", address, err)
	case strings.Contains(err.Error(), "malformed HTTP"): // net/http has no type for it, and quotes what came
		err = errors.New("no HTTP")
	}
	return fmt.Errorf("%s did not answer as a node's admin port does (%w): if it is one, look at the status before you try again", address, err)
}

// outcomeText is what an OperationOutcome says.
func outcomeText(body []byte) string {
	issue := gjson.GetBytes(body, "issue.0")
	return cmp.Or(issue.Get("diagnostics").Str, issue.Get("details.text").Str, issue.Get("details.coding.0.display").Str)
}

// compare has the node compare replicas and hands each line on. It fails unless the
// node says that it came to the end.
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
			return fmt.Errorf("the answer is not understood: %w", err)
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
	return cmp.Or(lines.Err(), errors.New("the node broke off"))
}

// The variables, behind their prefix, that only the commands of operators read.
const (
	operatorAdmin = "OPERATOR_ADMIN"
	operatorCerts = "OPERATOR_CERTS"
)

// operator makes the calls of a command at the admin port of a node, and knows from its flags how to reach one.
type operator struct {
	*program
	admin   []string
	certs   string
	flagSet *pflag.FlagSet
}

// flags adds --admin and --certs to a command's flags.
func (o *operator) flags(flags *pflag.FlagSet) {
	o.flagSet = flags
	flags.StringSliceVar(&o.admin, "admin", []string{"127.0.0.1:7070"}, "admin address of a node, or of several; also VERTEBRA_OPERATOR_ADMIN, or VERTEBRA_ADMIN")
	flags.StringVar(&o.certs, "certs", "", "directory with clients-ca.pem, operator.pem and operator.key, for an admin port that speaks TLS; also VERTEBRA_OPERATOR_CERTS")
}

// dial returns the client of the nodes that the flags name, else the variables, else the
// default. Other variables do not count here: one that said force would be forgotten. The client
// says on standard error which node takes long to answer.
func (o *operator) dial(base string) (*operatorClient, error) {
	addresses := o.admin
	// VERTEBRA_ADMIN is also the one address of a node that serve starts, so there is a name that means nothing else.
	if named := cmp.Or(variable(o.environ, operatorAdmin), variable(o.environ, "ADMIN")); named != "" && !o.flagSet.Changed("admin") {
		addresses = strings.Split(named, ",")
	}
	if len(addresses) == 0 { // --admin "", as of a script's variable that is not set
		return nil, misuse(&settingError{"admin", "names no address"})
	}
	for _, address := range addresses {
		if err := checkAddress(address); err != nil {
			return nil, misuse(&settingError{"admin", err.Error()})
		}
	}
	var over *tls.Config
	if dir := cmp.Or(o.certs, variable(o.environ, operatorCerts)); dir != "" {
		var err error
		if over, err = certs.Client(dir, certs.Operator); err != nil {
			return nil, misuse(&settingError{"certs", err.Error()})
		}
	}
	client := newOperatorClient(addresses, base, over)
	client.awaits = func(address string) {
		fmt.Fprintf(o.stderr, "vertebra: %s has the call, and has not answered yet\n", address)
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

// call makes a call about the services and decodes its answer. What the node finds wrong with the call
// itself is wrong use.
func (o *operator) call(ctx context.Context, method, path string, body, into any) error {
	client, err := o.dial(underServices)
	if err != nil {
		return err
	}
	defer client.close()
	return usage(client.call(ctx, method, path, body, into))
}

// stream is call for an answer that may be longer than memory, and has it read as it comes.
func (o *operator) stream(ctx context.Context, path string, headers http.Header, body any, read func(*http.Response) error) error {
	client, err := o.dial(underServices)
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

// usage makes what the node finds wrong with the call itself wrong use.
func usage(err error) error {
	if failed, ok := errors.AsType[*callError](err); ok && failed.Status == http.StatusBadRequest {
		return misuse(err)
	}
	return err
}

// readLine reads a line of standard input, where no process list or shell history shows it. Blanks around it do not count.
func (o *operator) readLine(most int64) (string, error) {
	line, err := bufio.NewReader(io.LimitReader(o.stdin, most)).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	return strings.TrimSpace(line), nil
}
