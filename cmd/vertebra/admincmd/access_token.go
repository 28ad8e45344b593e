package admincmd

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"

	"github.com/spf13/cobra"

	"vertebra/api/framework/access"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
)

// newKeyBits is the RSA key size that NIST SP 800-57 recommends for long-term use.
const newKeyBits = 3072

func accessNewKeyCommand(o *adminapi.Operator) *cobra.Command {
	cmd := cli.Command("new API-KEY FILE", "Generate a key pair, write the private key to a new file, and register the public key", cobra.ExactArgs(2),
		func(ctx context.Context, args []string) error {
			apiKey, path := args[0], args[1]
			if err := o.Call(ctx, http.MethodGet, applicationNames.path+url.QueryEscape(apiKey), nil, &access.Client{}); err != nil {
				return orNearest(ctx, o, applicationNames, apiKey, err)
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
				return cli.UsageError(fmt.Errorf("cannot create the key file: %w", err))
			}
			jwk, kid := access.PublicJWK(&key.PublicKey)
			err = errors.Join(pem.Encode(file, &pem.Block{Type: "PRIVATE KEY", Bytes: private}), file.Sync(), file.Close())
			if err == nil {
				err = o.Call(ctx, http.MethodPost, "applications", access.ClientChange{APIKey: apiKey, AddKeys: []json.RawMessage{jwk}}, &access.Client{})
			}
			if err != nil { // even if the public key was registered, it is useless once the file is removed
				return errors.Join(err, os.Remove(path))
			}
			_, err = fmt.Fprintf(o.Stdout, "%s signs with the key in %s; its kid is %s\n", apiKey, path, kid)
			return err
		})
	cmd.Example = "  vertebra access key new my-system my-system.key"
	return cmd
}

func accessTokenCommand(p *cli.Program) *cobra.Command {
	var keyFile, kid, base, certificates string
	cmd := cli.Command("token API-KEY", "Sign in as an application and print an access token, valid for ten minutes", cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		signIn, err := adminapi.NewSignIn(args[0], keyFile, kid, base, certificates)
		if err != nil {
			return cli.UsageError(err)
		}
		token, err := signIn(ctx)
		if err == nil {
			_, err = fmt.Fprintln(p.Stdout, token)
		}
		return err
	})
	cmd.Example = "  vertebra access token my-system --key my-system.key --url https://n1.vertebra.example:8080 --certs certs"
	flags := cmd.Flags()
	flags.StringVar(&keyFile, "key", "", "PEM file with the application's private RSA key")
	flags.StringVar(&kid, "kid", "", adminapi.KidUsage)
	flags.StringVar(&base, "url", adminapi.DefaultURL, adminapi.UrlUsage)
	flags.StringVar(&certificates, "certs", "", "directory with clients-ca.pem, gateway.pem and gateway.key, for connecting over TLS")
	return cmd
}
