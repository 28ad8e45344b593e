package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"vertebra/api/framework/access"
	"vertebra/api/server/tokens"
	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/textfile"
	"vertebra/storage/sealed"
)

// newKeyBits is the RSA key size that NIST SP 800-57 recommends for long-term use.
const newKeyBits = 3072

func (o *operator) accessNewKeyCommand() *cobra.Command {
	cmd := command("new API-KEY FILE", "Generate a key pair, write the private key to a new file, and register the public key", cobra.ExactArgs(2),
		func(ctx context.Context, args []string) error {
			apiKey, path := args[0], args[1]
			if err := o.call(ctx, http.MethodGet, applicationNames.path+url.QueryEscape(apiKey), nil, &access.Client{}); err != nil {
				return o.orNearest(ctx, applicationNames, apiKey, err)
			}
			key, err := rsa.GenerateKey(rand.Reader, newKeyBits)
			if err != nil {
				return err
			}
			private, err := x509.MarshalPKCS8PrivateKey(key)
			if err != nil {
				return err
			}
			file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
			if err != nil {
				return usageError(fmt.Errorf("cannot create the key file: %w", err))
			}
			jwk, kid := access.PublicJWK(&key.PublicKey)
			err = errors.Join(pem.Encode(file, &pem.Block{Type: "PRIVATE KEY", Bytes: private}), file.Sync(), file.Close())
			if err == nil {
				err = o.call(ctx, http.MethodPost, "applications", access.ClientChange{APIKey: apiKey, AddKeys: []json.RawMessage{jwk}}, &access.Client{})
			}
			if err != nil { // even if the public key was registered, it is useless once the file is removed
				return errors.Join(err, os.Remove(path))
			}
			_, err = fmt.Fprintf(o.stdout, "%s signs with the key in %s; its kid is %s\n", apiKey, path, kid)
			return err
		})
	cmd.Example = "  vertebra access key new my-system my-system.key"
	return cmd
}

func accessTokenCommand(p *program) *cobra.Command {
	var keyFile, kid, base, certificates string
	cmd := command("token API-KEY", "Sign in as an application and print an access token, valid for ten minutes", cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		signIn, err := newSignIn(args[0], keyFile, kid, base, certificates)
		if err != nil {
			return usageError(err)
		}
		token, err := signIn(ctx)
		if err == nil {
			_, err = fmt.Fprintln(p.stdout, token)
		}
		return err
	})
	cmd.Example = "  vertebra access token my-system --key my-system.key --url https://n1.vertebra.example:8080 --certs certs"
	flags := cmd.Flags()
	flags.StringVar(&keyFile, "key", "", "PEM file with the application's private RSA key")
	flags.StringVar(&kid, "kid", "", kidUsage)
	flags.StringVar(&base, "url", defaultURL, urlUsage)
	flags.StringVar(&certificates, "certs", "", "directory with clients-ca.pem, gateway.pem and gateway.key, for connecting over TLS")
	return cmd
}

// Defaults and help texts shared by the commands that sign in.
const (
	defaultURL = "http://127.0.0.1:8080"
	urlUsage   = "base URL for signing in: a node's HTTP address or one of its --public-url values"
	kidUsage   = "key ID (default the ID that 'access key new' assigned)"
)

// errNoToken means that the token endpoint rejected the request and that retrying will not help.
var errNoToken = errors.New("no token")

// newSignIn checks the flags of a command that signs in, and returns a function that gets a new token at each call.
func newSignIn(apiKey, keyFile, kid, base, certificates string) (func(context.Context) (string, error), error) {
	endpoint, err := url.Parse(strings.TrimSuffix(strings.TrimRight(base, "/"), tokens.Path) + tokens.Path)
	switch {
	case keyFile == "":
		return nil, &settingError{"key", "is required: the file that `vertebra access key new` wrote"}
	case err != nil || endpoint.Host == "" || endpoint.Scheme != "http" && endpoint.Scheme != "https":
		return nil, &settingError{"url", fmt.Sprintf("%q is not of the form https://HOST:PORT", base)}
	case endpoint.Scheme == "http" && !isLoopback(net.JoinHostPort(endpoint.Hostname(), "0")):
		return nil, &settingError{"url", fmt.Sprintf("%q is not loopback: use https to protect the token", base)}
	}
	key, err := readPrivateKey(keyFile)
	if err != nil {
		return nil, &settingError{"key", err.Error()}
	}
	transport := &http.Transport{DisableKeepAlives: true}
	if certificates != "" {
		if transport.TLSClientConfig, err = certs.Client(certificates, certs.Gateway); err != nil {
			return nil, &settingError{"certs", err.Error()}
		}
	}
	client := http.Client{Transport: transport, Timeout: clusterCallTimeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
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
		said, err := io.ReadAll(io.LimitReader(answer.Body, maxClusterBytes))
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

// signedStreams gets a new token for each load stream and cancels the stream before the token expires. The loader then
// opens another stream and resends unacknowledged batches. A failure of the first sign-in is fatal, because wrong flags
// are the likely cause.
func signedStreams(signIn func(context.Context) (string, error), life time.Duration) grpc.DialOption {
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
