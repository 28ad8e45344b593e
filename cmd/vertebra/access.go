package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"vertebra/api"
	"vertebra/api/framework/access"
	"vertebra/api/server/quota"
	"vertebra/cmd/vertebra/textfile"
)

// accessCommand returns the commands that manage access control through the admin API (api.Edge.Operator).
func accessCommand(p *program) *cobra.Command {
	o := &operator{program: p}
	cmd := group("access", "Register applications and their keys, and say what they may do",
		o.accessAppCommand(), o.showCommand("show API-KEY", "Show a registered application", applicationNames, &access.Client{}),
		o.accessListCommand(), o.removeCommand("remove API-KEY", "Remove an application with its keys and pointer permissions; its tokens end in at most ten minutes", applicationNames),
		o.accessKeyCommand(), accessTokenCommand(p), o.accessPermissionCommand(), o.accessDomainCommand(), o.accessIssuerCommand(), o.accessSessionCommand(),
		o.accessOrganisationCommand(), o.accessLimitCommand(), o.accessLimitsCommand())
	o.flags(cmd.PersistentFlags())
	cmd.PersistentFlags().Bool("force", false, "take names as they are typed, also unknown ones")
	return cmd
}

func (o *operator) accessAppCommand() *cobra.Command {
	var name, organisation, keysURL string
	var scopes, attributes []string
	var privileged, bound bool
	var cmd *cobra.Command
	cmd = command("app API-KEY", "Register an application, or change what is said of it", cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		change, flags := access.ClientChange{APIKey: args[0]}, cmd.Flags()
		if flags.Changed("name") {
			change.Name = &name
		}
		if flags.Changed("organisation") {
			change.Organisation = &organisation
		}
		if flags.Changed("scope") {
			change.Scopes = &scopes
		}
		if flags.Changed("attribute") {
			change.Attributes = &access.Attributes{}
			for _, a := range attributes {
				*change.Attributes = append(*change.Attributes, access.Attribute(a))
			}
		}
		if flags.Changed("jwks-url") {
			change.KeysURL = &keysURL
		}
		if flags.Changed("privileged") {
			change.Privileged = &privileged
		}
		if flags.Changed("certificate-bound") {
			change.CertificateBound = &bound
		}
		if err := o.checkNames(ctx, typedNames{application: args[0], registers: true, organisation: organisation, scopes: scopes}); err != nil {
			return err
		}
		return o.show(ctx, http.MethodPost, "applications", change, &access.Client{})
	})
	flags := cmd.Flags()
	flags.StringVar(&name, "name", "", "name, for people")
	flags.StringVar(&organisation, "organisation", "", "ODS code of whose application it is")
	flags.StringSliceVar(&scopes, "scope", nil, "what its tokens may be used for; all of them, each time")
	flags.StringSliceVar(&attributes, "attribute", nil, "what its callers are told beyond what others are; all of them, each time")
	flags.StringVar(&keysURL, "jwks-url", "", "https URL where it publishes its keys, in place of keys that are added here")
	flags.BoolVar(&privileged, "privileged", false, "its tokens are those of a privileged application")
	flags.BoolVar(&bound, "certificate-bound", false, "its tokens are good only over the client certificate that they were asked for with")
	return cmd
}

func (o *operator) accessKeyCommand() *cobra.Command {
	change := func(ctx context.Context, to access.ClientChange) error {
		if err := o.checkNames(ctx, typedNames{application: to.APIKey, keys: to.RemoveKeys}); err != nil {
			return err
		}
		return o.show(ctx, http.MethodPost, "applications", to, &access.Client{})
	}
	return group("key", "Make, add and remove the keys that an application signs with; no node is started again",
		o.accessNewKeyCommand(),
		command("add API-KEY FILE", "Add the JSON Web Key of a file, or all of a JSON Web Key Set", cobra.ExactArgs(2), func(ctx context.Context, args []string) error {
			keys, err := readKeys(args[1])
			if err != nil {
				return misuse(fmt.Errorf("access key add: %w", err))
			}
			return change(ctx, access.ClientChange{APIKey: args[0], AddKeys: keys})
		}),
		command("remove API-KEY KID", "Remove a key: what it signs is refused from then on", cobra.ExactArgs(2), func(ctx context.Context, args []string) error {
			return change(ctx, access.ClientChange{APIKey: args[0], RemoveKeys: []string{args[1]}})
		}))
}

func (o *operator) accessPermissionCommand() *cobra.Command {
	var permission api.PointerPermission
	cmd := command("permission API-KEY ORGANISATION", "Say which types of pointers an organisation may see through an application; without types none",
		cobra.ExactArgs(2), func(ctx context.Context, args []string) error {
			permission.Application, permission.Organisation = args[0], args[1]
			if err := o.checkNames(ctx, typedNames{application: args[0], organisation: args[1], types: permission.Types, flags: permission.Flags}); err != nil {
				return err
			}
			return o.call(ctx, http.MethodPost, "permissions", permission, &struct{}{})
		})
	cmd.Flags().StringSliceVar(&permission.Types, "type", nil, "type of pointer, system|code; repeatable")
	cmd.Flags().StringSliceVar(&permission.Flags, "flag", nil, "permission of the record locator's contract, such as allow-all-pointer-types; repeatable")
	return cmd
}

func (o *operator) accessDomainCommand() *cobra.Command {
	rotate := false
	cmd := command("domain NAME", "Make a domain of pseudonyms, or give one a new key", cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		return o.call(ctx, http.MethodPost, "domains", map[string]any{"domain": args[0], "rotate": rotate}, &struct{}{})
	})
	cmd.Flags().BoolVar(&rotate, "rotate", false, "give the domain a new key; pseudonyms of the older ones still open")
	return cmd
}

// accessIssuerCommand returns the commands that manage trusted identity providers.
func (o *operator) accessIssuerCommand() *cobra.Command {
	var issuer access.Issuer
	var file string
	add := command("add ISSUER", "Register one, or replace its registration; without keys they are found by OpenID Connect's discovery",
		cobra.ExactArgs(1), func(ctx context.Context, args []string) (err error) {
			issuer.Issuer = args[0]
			if file != "" {
				if issuer.Keys, err = readKeys(file); err != nil {
					return misuse(fmt.Errorf("access issuer add: %w", err))
				}
				if len(issuer.Keys) == 0 {
					return misuse(errors.New("access issuer add: the file has no key"))
				}
			}
			return o.show(ctx, http.MethodPost, "issuers", issuer, &access.Issuer{})
		})
	add.Flags().StringVar((*string)(&issuer.Provider), "provider", string(access.CIS2), "what its tokens say: cis2 (healthcare workers) or nhs-login (patients)")
	add.Flags().StringVar(&file, "jwks", "", "file of its JSON Web Key Set")
	add.Flags().StringVar(&issuer.KeysURL, "jwks-url", "", "https URL of its JSON Web Key Set")
	add.Flags().StringSliceVar(&issuer.Audiences, "audience", nil, "ids under which it knows applications, the tokens' aud; none: the API key")
	add.Flags().StringVar(&issuer.RolesURL, "roles-url", "", "https URL of a healthcare worker's roles now, {user} for the id; asked at each refresh")
	return group("issuer", "Register the identity providers whose id_tokens are exchanged for tokens of users", add,
		o.showCommand("show ISSUER", "Show a registered identity provider", issuerNames, &access.Issuer{}),
		o.removeCommand("remove ISSUER", "Believe it no more; tokens that were given out end in at most ten minutes", issuerNames))
}

// accessOrganisationCommand returns the commands that manage organisations and their systems.
func (o *operator) accessOrganisationCommand() *cobra.Command {
	var organisation access.Organisation
	add := command("add ODS", "Register one with all of its systems, or replace its registration", cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		organisation.ODS = args[0]
		return o.show(ctx, http.MethodPost, "organisations", organisation, &access.Organisation{})
	})
	add.Flags().StringVar(&organisation.Name, "name", "", "name, for people")
	add.Flags().StringSliceVar(&organisation.ASIDs, "asid", nil, "system of 12 digits; repeatable: all of them, each time")
	return group("org", "Register organisations and which systems (ASIDs) are theirs", add,
		o.showCommand("show ODS", "Show a registered organisation", organisationNames, &access.Organisation{}),
		o.removeCommand("remove ODS", "Remove one; its systems are nobody's then", organisationNames))
}

func (o *operator) showCommand(use, short string, of nameKind, into any) *cobra.Command {
	return command(use, short, cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		return o.orNearest(ctx, of, args[0], o.show(ctx, http.MethodGet, of.path+url.QueryEscape(args[0]), nil, into))
	})
}

func (o *operator) removeCommand(use, short string, of nameKind) *cobra.Command {
	return command(use, short, cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		return o.orNearest(ctx, of, args[0], o.call(ctx, http.MethodDelete, of.path+url.QueryEscape(args[0]), nil, &struct{}{}))
	})
}

// show sends an admin request and prints the response as indented JSON.
func (o *operator) show(ctx context.Context, method, path string, body, into any) error {
	if err := o.call(ctx, method, path, body, into); err != nil {
		return err
	}
	text, err := json.MarshalIndent(into, "", "  ")
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(o.stdout, "%s\n", text)
	return err
}

// accessSessionCommand returns the command that ends a user's sessions.
func (o *operator) accessSessionCommand() *cobra.Command {
	end := command("end USER", "End all sessions of a user, on all nodes: their tokens are good for two seconds at most", cobra.ExactArgs(1),
		func(ctx context.Context, args []string) (err error) {
			user := args[0]
			if user == "-" {
				if user, err = o.readLine(1000); err != nil {
					return err
				}
			}
			return o.call(ctx, http.MethodPost, "sessions/end", map[string]string{"user": user}, &struct{}{})
		})
	end.Long = "End all sessions of a user, on all nodes. Refresh tokens are refused at once, access tokens within two seconds.\n" +
		"The user may sign in again unless the identity provider refuses it.\n\n" +
		"USER is the id of a healthcare worker (nhsid_useruid). With - the user is read from standard input:\n" +
		"a patient's NHS number belongs there, and not on a command line."
	end.Example = "  vertebra access session end 555254239107\n  echo 9000000009 | vertebra access session end -"
	return group("session", "End the sessions of a user", end)
}

func (o *operator) accessLimitCommand() *cobra.Command {
	var rate string
	var change struct {
		Of   string    `json:"of"`
		Name string    `json:"name,omitempty"`
		To   quota.Own `json:"to"`
	}
	cmd := command("limit all|each|application|service|operation [NAME]",
		"Say how often callers may call: all together, each application, one of them, or in a service or operation",
		cobra.RangeArgs(1, 2), func(ctx context.Context, args []string) (err error) {
			if change.To.Quota, err = quota.ParseRate(rate); err != nil {
				return misuse(err)
			}
			change.Of = args[0]
			if len(args) > 1 {
				change.Name = args[1]
			}
			if change.Of == "application" && !change.To.IsZero() {
				if err := o.checkNames(ctx, typedNames{application: change.Name}); err != nil {
					return err
				}
			}
			return o.call(ctx, http.MethodPost, "limits", change, &struct{}{})
		})
	cmd.Long = `Say how often callers may call.

  limit each --quota 300/1m --spike 15          every application that has no limit of its own
  limit application my-system --quota 6000/1m   one application; what is left open each has
  limit service summaries --quota 300/1m        each application within a service
  limit operation demographics/CreatePatient --spike 3
                                                all applications together
  limit all --spike 1500                        everything together

Without flags the limit is taken away. It holds for the whole cluster, and is in force on
every node within two seconds. --quota is requests/interval (s, m, h, d), of the clock:
300/1m is 300 in each minute. --spike is requests in a second.`
	cmd.Flags().StringVar(&rate, "quota", "", "requests/interval, such as 300/1m")
	cmd.Flags().IntVar(&change.To.Spike, "spike", 0, "requests in a second")
	cmd.Flags().IntVar(&change.To.Weight, "weight", 0, "of an application: how much of a full node it has beside others, 1 to 100")
	return cmd
}

func (o *operator) accessLimitsCommand() *cobra.Command {
	return command("limits [APPLICATION]", "Show how often callers may call", cobra.MaximumNArgs(1), func(ctx context.Context, args []string) error {
		call := "limits"
		if len(args) > 0 {
			call += "?application=" + url.QueryEscape(args[0])
		}
		var limits any
		return o.show(ctx, http.MethodGet, call, nil, &limits)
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
		return nil, fmt.Errorf("%s is a PEM file: make a JSON Web Key with a kid of the public key in it", file)
	case err != nil:
		return nil, fmt.Errorf("%s is no JSON: %w", file, textfile.Explain(text, err))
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
		return nil, fmt.Errorf("%s has keys that are no list", file)
	case set.Keys == nil:
		return []json.RawMessage{text}, nil
	case len(set.Keys) == 0:
		return nil, fmt.Errorf("%s is a set without keys", file)
	}
	return set.Keys, nil
}
