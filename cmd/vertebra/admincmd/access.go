package admincmd

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"vertebra/api/framework/access"
	"vertebra/api/server/quota"
	"vertebra/api/server/registry"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/textfile"
)

// AccessCommand returns the commands that manage access control through the admin API (api.Edge.Operator).
// knownScopes returns the scopes that grant a permission.
func AccessCommand(p *cli.Program, knownScopes func() []string) *cobra.Command {
	o := &adminapi.Operator{Program: p}
	cmd := cli.Group("access", "Manage applications, keys, permissions and rate limits",
		accessAppCommand(o, knownScopes),
		showCommand(o, "show API-KEY", "Show a registered application", applicationNames, &access.Client{}),
		accessListCommand(o), removeApplicationCommand(o),
		accessKeyCommand(o), accessTokenCommand(p), accessPermissionCommand(o), accessDomainCommand(o), accessIssuerCommand(o), accessSessionCommand(o),
		accessOrganisationCommand(o), accessLimitCommand(o), accessLimitsCommand(o))
	o.Flags(cmd.PersistentFlags())
	cmd.PersistentFlags().Bool("force", false, "accept unknown names instead of treating them as misspellings")
	return cmd
}

func accessAppCommand(o *adminapi.Operator, knownScopes func() []string) *cobra.Command {
	var set settings
	var organisation *string
	var scopes *[]string
	run := func(ctx context.Context, args []string) error {
		typed := NameArgs{
			application: args[0], registers: true, organisation: *organisation, Scopes: *scopes, KnownScopes: knownScopes(),
		}
		if err := checkNames(ctx, o, typed); err != nil {
			return err
		}
		fields := set.given()
		fields["apiKey"] = args[0]
		return show(ctx, o, http.MethodPost, "applications", fields, &access.Client{})
	}
	cmd := cli.Command("app API-KEY", "Register or update an application", cobra.ExactArgs(1), run)
	cmd.Long = cmd.Short + ".\n\n" + keepsOthersHelp
	set = newSettings(cmd.Flags())
	set.text("name", "name", "display name")
	organisation = set.text("organisation", "organisation", "ODS code of the organisation that owns the application")
	scopes = set.list("scope", "scopes", "scopes granted to the application's tokens; replaces the current list")
	set.list("attribute", "attributes",
		"attributes that let the application see additional data; replaces the current list")
	set.text("jwks-url", "keysUrl", "HTTPS URL of the application's JSON Web Key Set, used instead of registered keys")
	set.toggle("privileged", "privileged", "give the application privileged access")
	set.toggle("certificate-bound", "certificateBound", "bind each token to the client certificate that requested it")
	return cmd
}

func accessKeyCommand(o *adminapi.Operator) *cobra.Command {
	change := func(ctx context.Context, to access.ClientChange) error {
		if err := checkNames(ctx, o, NameArgs{application: to.APIKey, keys: to.RemoveKeys}); err != nil {
			return err
		}
		return show(ctx, o, http.MethodPost, "applications", to, &access.Client{})
	}
	return cli.Group("key", "Manage an application's signing keys; changes need no restart",
		accessNewKeyCommand(o),
		cli.Command("add API-KEY FILE", "Add the public keys in a JSON Web Key or JSON Web Key Set file", cobra.ExactArgs(2), func(ctx context.Context, args []string) error {
			keys, err := readKeys(args[1])
			if err != nil {
				return cli.UsageError(fmt.Errorf("access key add: %w", err))
			}
			return change(ctx, access.ClientChange{APIKey: args[0], AddKeys: keys})
		}),
		cli.Command("remove API-KEY KID", "Remove a key, and end the access tokens that it has obtained", cobra.ExactArgs(2), func(ctx context.Context, args []string) error {
			return change(ctx, access.ClientChange{APIKey: args[0], RemoveKeys: []string{args[1]}})
		}))
}

func accessPermissionCommand(o *adminapi.Operator) *cobra.Command {
	var set settings
	var types, flags *[]string
	run := func(ctx context.Context, args []string) error {
		typed := NameArgs{application: args[0], organisation: args[1], types: *types, flags: *flags}
		if err := checkNames(ctx, o, typed); err != nil {
			return err
		}
		fields := set.given()
		revokes := len(fields) == 0
		fields["appId"], fields["odsCode"] = args[0], args[1]
		if revokes {
			return unregister(ctx, o, "permissions", fields)
		}
		return register(ctx, o, "permissions", fields)
	}
	const short = "Set the pointer types that an organisation may access through an application (none by default)"
	cmd := cli.Command("permission API-KEY ORGANISATION", short, cobra.ExactArgs(2), run)
	cmd.Long = short + ".\n\n" + keepsOthersHelp + "\nWithout flags, the whole permission is revoked."
	set = newSettings(cmd.Flags())
	types = set.list("type", "pointerTypes", "pointer type, as system|code; repeatable")
	flags = set.list("flag", "permissions", "record locator permission, such as allow-all-pointer-types; repeatable")
	return cmd
}

func accessDomainCommand(o *adminapi.Operator) *cobra.Command {
	var rotate, directCare bool
	var cmd *cobra.Command
	cmd = cli.Command("domain NAME", "Create a pseudonym domain, or rotate its key", cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		request := map[string]any{"domain": args[0], "rotate": rotate}
		if cmd.Flags().Changed("direct-care") {
			request["directCare"] = directCare
		}
		return o.Call(ctx, http.MethodPost, "domains", request, &struct{}{})
	})
	cmd.Flags().BoolVar(&directCare, "direct-care", false,
		"the domain serves direct care, so patients who have opted out get pseudonyms too; --direct-care=false ends that")
	cmd.Flags().BoolVar(&rotate, "rotate", false, "rotate the domain's key; existing pseudonyms can still be re-identified")
	return cmd
}

// accessIssuerCommand returns the commands that manage trusted identity providers.
func accessIssuerCommand(o *adminapi.Operator) *cobra.Command {
	var set settings
	var file *string
	run := func(ctx context.Context, args []string) (err error) {
		fields := set.given()
		fields["issuer"] = args[0]
		// The flag names a file, but the field has its keys.
		if _, given := fields["keys"]; given {
			fields["keys"] = []json.RawMessage{}
		}
		if *file != "" {
			if fields["keys"], err = readKeys(*file); err != nil {
				return cli.UsageError(fmt.Errorf("access issuer add: %w", err))
			}
		}
		return register(ctx, o, "issuers", fields)
	}
	const short = "Register or update an identity provider; its keys default to OpenID Connect discovery"
	add := cli.Command("add ISSUER", short, cobra.ExactArgs(1), run)
	add.Long = short + ".\n\n" + keepsOthersHelp + "\n--jwks and --jwks-url replace each other."
	set = newSettings(add.Flags())
	set.text("provider", "provider",
		"token format: cis2 (healthcare workers, and the default for a new provider) or nhs-login (patients)")
	file = set.text("jwks", "keys", "file with the provider's JSON Web Key Set")
	set.text("jwks-url", "keysUrl", "HTTPS URL of the provider's JSON Web Key Set")
	set.list("audience", "audiences", "accepted values of an ID token's aud claim (default the application's API key)")
	set.text("roles-url", "rolesUrl",
		"HTTPS URL of a healthcare worker's current roles, with {user} for the ID; fetched on each token refresh")
	return cli.Group("issuer", "Manage the identity providers whose ID tokens can be exchanged for user tokens", add,
		showCommand(o, "show ISSUER", "Show a registered identity provider", issuerNames, &access.Issuer{}),
		removeCommand(o, "remove ISSUER", "Stop trusting an identity provider, and end its users' sessions", issuerNames))
}

// accessOrganisationCommand returns the commands that manage organisations and their systems.
func accessOrganisationCommand(o *adminapi.Operator) *cobra.Command {
	var set settings
	run := func(ctx context.Context, args []string) error {
		fields := set.given()
		fields["ods"] = args[0]
		return register(ctx, o, "organisations", fields)
	}
	add := cli.Command("add ODS", "Register or update an organisation and its systems", cobra.ExactArgs(1), run)
	add.Long = add.Short + ".\n\n" + keepsOthersHelp
	set = newSettings(add.Flags())
	set.text("name", "name", "display name")
	set.list("asid", "asids", "12-digit system ID; repeatable, and replaces the current list")
	return cli.Group("org", "Manage organisations and their systems (ASIDs)", add,
		showCommand(o, "show ODS", "Show a registered organisation", organisationNames, &access.Organisation{}),
		removeOrganisationCommand(o))
}

func showCommand(o *adminapi.Operator, use, short string, of nameKind, into any) *cobra.Command {
	return cli.Command(use, short, cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		return orNearest(ctx, o, of, args[0], show(ctx, o, http.MethodGet, of.path+url.QueryEscape(args[0]), nil, into))
	})
}

func removeCommand(o *adminapi.Operator, use, short string, of nameKind) *cobra.Command {
	return cli.Command(use, short, cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		return remove(ctx, o, of, args[0])
	})
}

func remove(ctx context.Context, o *adminapi.Operator, of nameKind, name string) error {
	return orNearest(ctx, o, of, name, o.Call(ctx, http.MethodDelete, of.path+url.QueryEscape(name), nil, &struct{}{}))
}

func removeApplicationCommand(o *adminapi.Operator) *cobra.Command {
	const short = "Remove an application with its keys, pointer permissions and lists, and end its tokens"
	return cli.Command("remove API-KEY", short, cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		var client access.Client
		// The removal reports any error that matters. An application behind a gateway has no registration.
		_ = o.Call(ctx, http.MethodGet, applicationNames.path+url.QueryEscape(args[0]), nil, &client)
		if err := remove(ctx, o, applicationNames, args[0]); err != nil {
			return err
		}
		if registry.MaySubscribe(client) {
			warnOfSubscriptions(o, args[0])
		}
		return nil
	})
}

func removeOrganisationCommand(o *adminapi.Operator) *cobra.Command {
	const short = "Remove an organisation and unregister its systems"
	return cli.Command("remove ODS", short, cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		if err := remove(ctx, o, organisationNames, args[0]); err != nil {
			return err
		}
		warnOfSubscriptions(o, args[0])
		return nil
	})
}

// warnOfSubscriptions tells the operator that a removal has stopped the subscriptions of their owner.
func warnOfSubscriptions(o *adminapi.Operator, owner string) {
	fmt.Fprintf(o.Stderr, "warning: any subscriptions of %s have stopped, and their waiting messages cannot be "+
		"downloaded; vertebra events subscription list shows them as withheld\n", owner)
}

// show sends an admin request and prints the response as indented JSON.
func show(ctx context.Context, o *adminapi.Operator, method, path string, body, into any) error {
	if err := o.Call(ctx, method, path, body, into); err != nil {
		return err
	}
	text, err := json.MarshalIndent(into, "", "  ")
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(o.Stdout, "%s\n", text)
	return err
}

// accessSessionCommand returns the command that ends a user's sessions.
func accessSessionCommand(o *adminapi.Operator) *cobra.Command {
	end := cli.Command("end USER", "End all of a user's sessions on all nodes within two seconds", cobra.ExactArgs(1),
		func(ctx context.Context, args []string) (err error) {
			user := args[0]
			if user == "-" {
				if user, err = o.ReadLine(1000); err != nil {
					return err
				}
			}
			return o.Call(ctx, http.MethodPost, "sessions/end", map[string]string{"user": user}, &struct{}{})
		})
	end.Long = "End all of a user's sessions. Refresh tokens are rejected at once, and access tokens within two seconds.\n" +
		"The user can sign in again unless the identity provider prevents it.\n\n" +
		"USER is a healthcare worker's ID (nhsid_useruid), or - to read the user from standard input.\n" +
		"Use standard input for a patient, to keep the NHS number off the command line."
	end.Example = "  vertebra access session end 555254239107\n  echo 9000000009 | vertebra access session end -"
	return cli.Group("session", "Manage user sessions", end)
}

func accessLimitCommand(o *adminapi.Operator) *cobra.Command {
	var set settings
	var rate *string
	var spike, weight *int
	run := func(ctx context.Context, args []string) error {
		parsed, err := quota.ParseRate(*rate)
		if err != nil {
			return cli.UsageError(err)
		}
		of, name := args[0], ""
		if len(args) > 1 {
			name = args[1]
		}
		limits := parsed != quota.Rate{} || *spike != 0 || *weight != 0
		if of == "application" && limits {
			if err := checkNames(ctx, o, NameArgs{application: name}); err != nil {
				return err
			}
		}
		to := set.given()
		fields := map[string]any{"of": of, "name": name, "to": to}
		if len(to) == 0 {
			return unregister(ctx, o, "limits", fields)
		}
		return register(ctx, o, "limits", fields)
	}
	cmd := cli.Command("limit all|each|application|service|operation [NAME]",
		"Set a rate limit for the cluster, an application, a service or an operation", cobra.RangeArgs(1, 2), run)
	cmd.Long = `Set a rate limit.

  limit each --quota 300/1m --spike 15          default for every application
  limit application my-system --quota 6000/1m   one application; unset values use the default
  limit service summaries --quota 300/1m        each application within a service
  limit operation demographics/CreatePatient --spike 3
                                                one operation, across all applications
  limit all --spike 1500                        all requests together

Only the settings that the flags name change, and the command prints the result. --quota none,
--spike 0 and --weight 0 each clear one setting. Without flags, the whole limit is removed.

Limits are cluster-wide and take effect within two seconds.
--quota is requests/interval (s, m, h or d) in fixed windows: 300/1m allows 300 requests in each
clock minute. --spike is requests per second.`
	set = newSettings(cmd.Flags())
	rate = set.text("quota", "quota", "requests/interval, such as 300/1m")
	spike = set.number("spike", "spike", "maximum requests per second")
	weight = set.number("weight", "weight", "the application's relative share of an overloaded node, from 1 to 100")
	return cmd
}

func accessLimitsCommand(o *adminapi.Operator) *cobra.Command {
	return cli.Command("limits [APPLICATION]", "Show the rate limits", cobra.MaximumNArgs(1), func(ctx context.Context, args []string) error {
		call := "limits"
		if len(args) > 0 {
			call += "?application=" + url.QueryEscape(args[0])
		}
		var limits any
		return show(ctx, o, http.MethodGet, call, nil, &limits)
	})
}

// readKeys reads a JSON Web Key or key set. Its errors identify common mistakes, such as a PEM file.
func readKeys(file string) ([]json.RawMessage, error) {
	text, err := textfile.Read(file)
	if err != nil {
		return nil, err
	}
	text = bytes.TrimSpace(text)
	var value json.RawMessage
	switch err := json.Unmarshal(text, &value); {
	case len(text) == 0:
		return nil, fmt.Errorf("%s is empty", file)
	case bytes.Contains(text, []byte("-----BEGIN ")):
		return nil, fmt.Errorf("%s is a PEM file: convert its public key to a JSON Web Key with a kid", file)
	case err != nil:
		return nil, fmt.Errorf("%s is not valid JSON: %w", file, textfile.Explain(text, err))
	case text[0] == '[':
		return nil, fmt.Errorf(`%s is a list of keys without the set around it: make it {"keys": [...]}`, file)
	case text[0] != '{':
		return nil, fmt.Errorf("%s is neither a JSON Web Key nor a set of them", file)
	}
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	switch err := json.Unmarshal(text, &set); {
	case err != nil:
		return nil, fmt.Errorf("%s has a keys field that is not an array", file)
	case set.Keys == nil:
		return []json.RawMessage{text}, nil
	case len(set.Keys) == 0:
		return nil, fmt.Errorf("%s is a set without keys", file)
	}
	return set.Keys, nil
}
