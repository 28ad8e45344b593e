package adminapi

import (
	"context"
	"crypto/rsa"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tidwall/gjson"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"vertebra/api/client"
	"vertebra/api/framework/pemfile"
	"vertebra/api/server/tokens"
	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/cli"
	"vertebra/storage/sealed"
)

// Defaults and help texts shared by the commands that sign in.
const (
	DefaultURL = "http://127.0.0.1:8080"
	UrlUsage   = "base URL for signing in, or several with commas: a node's HTTP address or one of its --public-url values"
	KidUsage   = "key ID (default the ID that 'access key new' assigned)"
)

// errNoToken means that the token endpoint rejected the request and that retrying will not help.
var errNoToken = errors.New("no token")

// NewSignIn checks the flags of a command that signs in, and returns a function that gets a new token at each call.
func NewSignIn(apiKey, keyFile, kid, base, certificates string) (func(context.Context) (string, error), error) {
	if keyFile == "" {
		return nil, &cli.SettingError{Name: "key", Reason: "is required: the file that `vertebra access key new` wrote"}
	}
	endpoints, err := parseEndpoints(base)
	if err != nil {
		return nil, &cli.SettingError{Name: "url", Reason: err.Error()}
	}
	key, err := readPrivateKey(keyFile)
	if err != nil {
		return nil, &cli.SettingError{Name: "key", Reason: err.Error()}
	}
	config := client.Config{
		Endpoints: endpoints, DisableDiscovery: true, Timeout: ClusterCallTimeout,
		Credentials: client.Credentials{APIKey: apiKey, Key: key, KeyID: kid},
	}
	if certificates != "" {
		if config.TLS, err = certs.Client(certificates, certs.Gateway); err != nil {
			return nil, &cli.SettingError{Name: "certs", Reason: err.Error()}
		}
	}
	return func(ctx context.Context) (string, error) {
		// A reused client would return its cached token, which could expire during a stream.
		c, err := client.New(ctx, config)
		if err != nil {
			return "", explainSignIn(err, strings.Join(endpoints, tokens.Path+" or ")+tokens.Path)
		}
		defer c.Close()
		return c.Token(ctx)
	}, nil
}

// parseEndpoints returns the base URLs in the value of --url.
func parseEndpoints(list string) (endpoints []string, err error) {
	for _, base := range cli.SplitList(list) {
		endpoint, err := url.Parse(strings.TrimSuffix(strings.TrimRight(base, "/"), tokens.Path))
		switch {
		case err != nil || endpoint.Host == "" || endpoint.Scheme != "http" && endpoint.Scheme != "https":
			return nil, fmt.Errorf("%q is not of the form https://HOST:PORT", base)
		case endpoint.Scheme == "http" && !cli.IsLoopback(net.JoinHostPort(endpoint.Hostname(), "0")):
			return nil, fmt.Errorf("%q is not loopback: use https to protect the token", base)
		}
		endpoints = append(endpoints, endpoint.String())
	}
	return endpoints, nil
}

// explainSignIn adds advice about the flags to the error of a sign-in. A rejection matches errNoToken.
func explainSignIn(err error, endpoint string) error {
	failure, ok := errors.AsType[*client.Error](err)
	if !ok || failure.Response.Status == 0 {
		return fmt.Errorf("%w: check that --url is a node's HTTP port and that --certs has the certificates for it", err)
	}
	code, reason := failure.Response.Status, gjson.GetBytes(failure.Response.Body, "error_description").Str
	response := fmt.Sprintf("%s returned %d %s", endpoint, code, http.StatusText(code))
	switch {
	case !errors.Is(err, client.ErrUnauthenticated):
		return fmt.Errorf("%s: %s", response, reason)
	case reason == "":
		reason = "check that --url is the HTTP port of a node that runs with --access strict"
	case strings.Contains(reason, "'aud'"):
		reason += " (--url is neither the node's own address nor one of its --public-url)"
	case strings.Contains(reason, "'iss'"):
		reason += " (no application has this API key)"
	case strings.Contains(reason, "'kid'"):
		reason += " (the application has no such key; a key from `access key add` needs --kid)"
	case strings.Contains(reason, "'exp'"):
		reason += " (this machine's clock and the cluster's differ by minutes)"
	}
	return fmt.Errorf("%w: %s: %s", errNoToken, response, reason)
}

// SignedStreams gets a new token for each load stream and cancels the stream before the token expires. The loader then
// opens another stream and resends unacknowledged batches. A failure of the first sign-in is fatal, because wrong flags
// are the likely cause.
func SignedStreams(signIn func(context.Context) (string, error), life time.Duration) grpc.DialOption {
	var worked atomic.Bool
	return grpc.WithStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
		token, err := signIn(ctx)
		switch {
		case err == nil:
			worked.Store(true)
		case errors.Is(err, errNoToken) || !worked.Load():
			return nil, status.Error(codes.Unauthenticated, err.Error())
		default:
			return nil, status.Error(codes.Unavailable, err.Error())
		}
		signed, cancel := context.WithTimeout(metadata.NewOutgoingContext(ctx, metadata.Pairs("authorization", "Bearer "+token)), life)
		context.AfterFunc(ctx, cancel)
		return open(signed, desc, conn, method, options...)
	})
}

// readPrivateKey reads a PEM-encoded RSA key in PKCS #1 or PKCS #8 form.
func readPrivateKey(path string) (*rsa.PrivateKey, error) {
	if err := sealed.CheckPrivate(path); err != nil {
		return nil, err
	}
	return pemfile.LoadRSAKey(path)
}
