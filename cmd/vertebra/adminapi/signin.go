package adminapi

import (
	"cmp"
	"context"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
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

	"vertebra/api/framework/access"
	"vertebra/api/server/tokens"
	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/textfile"
	"vertebra/storage/sealed"
)

// Defaults and help texts shared by the commands that sign in.
const (
	DefaultURL = "http://127.0.0.1:8080"
	UrlUsage   = "base URL for signing in: a node's HTTP address or one of its --public-url values"
	KidUsage   = "key ID (default the ID that 'access key new' assigned)"
)

// errNoToken means that the token endpoint rejected the request and that retrying will not help.
var errNoToken = errors.New("no token")

// NewSignIn checks the flags of a command that signs in, and returns a function that gets a new token at each call.
func NewSignIn(apiKey, keyFile, kid, base, certificates string) (func(context.Context) (string, error), error) {
	endpoint, err := url.Parse(strings.TrimSuffix(strings.TrimRight(base, "/"), tokens.Path) + tokens.Path)
	switch {
	case keyFile == "":
		return nil, &cli.SettingError{Name: "key", Reason: "is required: the file that `vertebra access key new` wrote"}
	case err != nil || endpoint.Host == "" || endpoint.Scheme != "http" && endpoint.Scheme != "https":
		return nil, &cli.SettingError{Name: "url", Reason: fmt.Sprintf("%q is not of the form https://HOST:PORT", base)}
	case endpoint.Scheme == "http" && !cli.IsLoopback(net.JoinHostPort(endpoint.Hostname(), "0")):
		return nil, &cli.SettingError{Name: "url", Reason: fmt.Sprintf("%q is not loopback: use https to protect the token", base)}
	}
	key, err := readPrivateKey(keyFile)
	if err != nil {
		return nil, &cli.SettingError{Name: "key", Reason: err.Error()}
	}
	transport := &http.Transport{DisableKeepAlives: true}
	if certificates != "" {
		if transport.TLSClientConfig, err = certs.Client(certificates, certs.Gateway); err != nil {
			return nil, &cli.SettingError{Name: "certs", Reason: err.Error()}
		}
	}
	client := http.Client{Transport: transport, Timeout: ClusterCallTimeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	_, thumbprint := access.PublicJWK(&key.PublicKey)
	return func(ctx context.Context) (string, error) {
		form, err := access.SignTokenRequest(key, cmp.Or(kid, thumbprint), apiKey, endpoint.String(), time.Now())
		if err != nil {
			return "", err
		}
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint.String(), strings.NewReader(form.Encode()))
		if err != nil {
			return "", err
		}
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		answer, err := client.Do(request)
		if err != nil {
			return "", fmt.Errorf("%w: check that --url is a node's HTTP port and that --certs has the certificates for it", err)
		}
		defer answer.Body.Close()
		said, err := io.ReadAll(io.LimitReader(answer.Body, MaxClusterBytes))
		if token := gjson.GetBytes(said, "access_token").Str; token != "" || err != nil {
			return token, err
		}
		refusal := gjson.GetBytes(said, "error_description").Str
		if answer.StatusCode >= http.StatusInternalServerError || answer.StatusCode == http.StatusTooManyRequests {
			return "", fmt.Errorf("%s returned %s: %s", endpoint, answer.Status, refusal)
		}
		switch { // translate an error about a JWT claim into advice about the flags
		case refusal == "":
			refusal = "check that --url is the HTTP port of a node that runs with --access strict"
		case strings.Contains(refusal, "'aud'"):
			refusal += " (--url is neither the node's own address nor one of its --public-url)"
		case strings.Contains(refusal, "'iss'"):
			refusal += " (no application has this API key)"
		case strings.Contains(refusal, "'kid'"):
			refusal += " (the application has no such key; a key from `access key add` needs --kid)"
		case strings.Contains(refusal, "'exp'"):
			refusal += " (this machine's clock and the cluster's differ by minutes)"
		}
		return "", fmt.Errorf("%w: %s returned %s: %s", errNoToken, endpoint, answer.Status, refusal)
	}, nil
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
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if key, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
			return key, nil
		}
		parsed, _ := x509.ParsePKCS8PrivateKey(block.Bytes)
		if key, ok := parsed.(*rsa.PrivateKey); ok {
			return key, nil
		}
	}
	return nil, fmt.Errorf("%s has no private RSA key in PEM without a passphrase", path)
}
