package admincmd

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
)

// CardsCommand returns the cards command.
func CardsCommand(p *cli.Program) *cobra.Command {
	o := &adminapi.Operator{Program: p}
	list := cli.Command("list", "List the published keys, newest first", cobra.NoArgs,
		func(ctx context.Context, _ []string) error { return callCardKeys(ctx, o, http.MethodGet, "") })
	rotate := cli.Command("new", "Sign with a new key, and keep the old one published", cobra.NoArgs,
		func(ctx context.Context, _ []string) error { return callCardKeys(ctx, o, http.MethodPost, "") })
	remove := cli.Command("remove KID", "Withdraw a key, which invalidates its certificates", cobra.ExactArgs(1),
		func(ctx context.Context, args []string) error {
			return callCardKeys(ctx, o, http.MethodDelete, "?kid="+url.QueryEscape(args[0]))
		})
	remove.Long = `Withdraw a key, which invalidates its certificates.

This cannot be undone. If the key is the one that signs, a new key replaces it.`
	keys := cli.Group("key", "Manage the keys that sign certificates", list, rotate, remove)
	o.Flags(keys.PersistentFlags())
	return cli.Group("cards", "Manage vaccination certificates (SMART Health Cards)", keys)
}

// callCardKeys sends a request about the keys, and prints those that are published afterwards.
func callCardKeys(ctx context.Context, o *adminapi.Operator, method, query string) error {
	var response struct {
		Keys []struct {
			ID      string    `json:"kid"`
			Created time.Time `json:"created"`
			Signs   bool      `json:"signs"`
		} `json:"keys"`
	}
	if err := o.Call(ctx, method, "card-keys"+query, nil, &response); err != nil {
		return err
	}
	for _, key := range response.Keys {
		use := "published"
		if key.Signs {
			use = "signing"
		}
		fmt.Fprintf(o.Stdout, "%s  %s  %s\n", key.ID, key.Created.Format(time.RFC3339), use)
	}
	return nil
}
