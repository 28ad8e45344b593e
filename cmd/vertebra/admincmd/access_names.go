package admincmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/server/registry"
	"vertebra/api/services/pointers"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
)

// nameKind describes a kind of registration that operators refer to by name.
type nameKind struct {
	noun string
	// path is the admin API path of one registration, to which the name is appended.
	path  string
	known func(registry.Registrations) []string
}

var (
	applicationNames = nameKind{"application", "applications?apiKey=", func(r registry.Registrations) (names []string) {
		for _, a := range r.Applications {
			names = append(names, a.APIKey)
		}
		for _, p := range r.Permissions {
			names = append(names, p.Application)
		}
		return names
	}}
	organisationNames = nameKind{"organisation", "organisations?ods=", func(r registry.Registrations) (names []string) {
		for _, o := range r.Organisations {
			names = append(names, o.ODS)
		}
		return names
	}}
	issuerNames = nameKind{"issuer", "issuers?issuer=", func(r registry.Registrations) (names []string) {
		for _, i := range r.Issuers {
			names = append(names, i.Issuer)
		}
		return names
	}}
)

// NameArgs holds the names given on a command line. Fields that do not apply are empty.
type NameArgs struct {
	application, organisation string
	// registers is true if the command may create the application.
	registers bool
	// keys holds key IDs of the application.
	keys, Scopes, types, flags []string
	// KnownScopes lists the valid values of Scopes.
	KnownScopes []string
}

// checkNames rejects likely misspellings, which the node would otherwise store silently.
func checkNames(ctx context.Context, o *adminapi.Operator, typed NameArgs) error {
	if force, _ := o.FlagSet.GetBool("force"); force {
		return nil
	}
	var registered registry.Registrations
	err := o.Call(ctx, http.MethodGet, "registrations", nil, &registered)
	if _, responded := errors.AsType[*adminapi.CallError](err); err != nil && !responded {
		return err
	}
	mistakes, warnings := typed.Validate(registered)
	if len(mistakes) > 0 {
		return cli.UsageError(fmt.Errorf("%s\nNothing was changed. If the name is correct, use --force", strings.Join(mistakes, "\n")))
	}
	if err == nil { // older versions cannot list registrations
		for _, warning := range warnings {
			fmt.Fprintln(o.Stderr, "vertebra: warning:", warning)
		}
	}
	return nil
}

// Validate checks the names against the known ones. Scopes, pointer types and flags are fixed sets, so an unknown one is
// always a mistake. Applications, organisations and keys may be used without being registered, so an unknown one is a
// mistake only if it closely resembles a known one.
func (t NameArgs) Validate(registered registry.Registrations) (mistakes, warnings []string) {
	types, flags := pointers.KnownTypes(), pointers.KnownFlags()
	for _, closed := range []struct {
		noun         string
		typed, known []string
	}{{"scope", t.Scopes, t.KnownScopes}, {"pointer type", t.types, types}, {"flag", t.flags, flags}} {
		for _, name := range closed.typed {
			covers := func(known string) bool {
				start, family := strings.CutSuffix(known, ":*")
				return name == known || family && strings.HasPrefix(name, start+":")
			}
			if slices.ContainsFunc(closed.known, covers) {
				continue
			}
			near := fhir.Nearest(name, closed.known)
			if near == nil { // the prefix may be missing, such as the system of a code
				near = slices.DeleteFunc(slices.Clone(closed.known), func(known string) bool { return name == "" || !strings.HasSuffix(known, name) })
			}
			mistake := unknownName(closed.noun, name, near)
			if len(near) == 0 && closed.noun == "scope" {
				mistake += "; docs/guides/authentication.md lists them"
			} else if len(near) == 0 {
				mistake += "; there are " + strings.Join(closed.known, ", ")
			}
			mistakes = append(mistakes, mistake)
		}
	}

	for _, scope := range t.Scopes {
		_, namesMailbox := access.MailboxOfScope(scope)
		if strings.HasPrefix(scope, access.MailboxScopePrefix) && !namesMailbox {
			mistakes = append(mistakes, unknownName("scope", scope, nil)+"; name one mailbox, as in mailbox:X26ABC1")
		}
	}

	open := func(noun, name string, known []string, expected bool) {
		if name == "" || slices.Contains(known, name) {
			return
		}
		letters := func(s string) string { return strings.Join(strings.FieldsFunc(s, unicode.IsDigit), "") }
		near := slices.DeleteFunc(fhir.Nearest(name, known), func(k string) bool {
			return noun != organisationNames.noun && letters(k) == letters(name) // ward-2 is not a misspelling of ward-1
		})
		if len(near) > 0 {
			mistakes = append(mistakes, unknownName(noun, name, near))
		} else if expected {
			warnings = append(warnings, unknownName(noun, name, nil)+" so far")
		}
	}
	applications, organisations := applicationNames.known(registered), organisationNames.known(registered)
	if t.registers { // a similar name is probably a new application, such as trust-b after trust-a
		applications = slices.DeleteFunc(applications, func(known string) bool { return !strings.EqualFold(known, t.application) })
	}
	open(applicationNames.noun, t.application, applications, !t.registers && len(registered.Applications) > 0)
	ods, _, _ := strings.Cut(t.organisation, ".")
	inUse := slices.ContainsFunc(registered.Permissions, func(p registry.Permission) bool { return p.Organisation == t.organisation })
	var kids []string
	for _, a := range registered.Applications {
		inUse = inUse || a.Organisation == ods
		for _, key := range a.Keys {
			if a.APIKey == t.application {
				kids = append(kids, gjson.GetBytes(key, "kid").Str)
			}
		}
	}
	if !inUse {
		open(organisationNames.noun, ods, organisations, len(organisations) > 0)
	}
	for _, kid := range t.keys {
		open("key", kid, kids, true)
	}
	return mistakes, warnings
}

func unknownName(noun, name string, near []string) string {
	text := fmt.Sprintf("there is no %s %q", noun, name)
	if len(near) > 0 {
		text += "; the nearest: " + strings.Join(near, ", ")
	}
	return text
}

// orNearest replaces a 404 error with one that suggests similar registered names. It returns other errors unchanged.
func orNearest(ctx context.Context, o *adminapi.Operator, of nameKind, name string, err error) error {
	var registered registry.Registrations
	failed, responded := errors.AsType[*adminapi.CallError](err)
	if !responded || failed.Status != http.StatusNotFound || o.Call(ctx, http.MethodGet, "registrations", nil, &registered) != nil {
		return err
	}
	others := slices.DeleteFunc(of.known(registered), func(known string) bool { return known == name })
	return errors.New(unknownName(of.noun, name, fhir.Nearest(name, others)))
}

func accessListCommand(o *adminapi.Operator) *cobra.Command {
	asJSON := false
	cmd := cli.Command("list", "List the applications, organisations, identity providers and pointer permissions", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		var all registry.Registrations
		if asJSON {
			return show(ctx, o, http.MethodGet, "registrations", nil, &all)
		}
		if err := o.Call(ctx, http.MethodGet, "registrations", nil, &all); err != nil {
			return err
		}
		table := tabwriter.NewWriter(o.Stdout, 0, 0, 2, ' ', 0)
		row := func(cells ...string) {
			for i, cell := range cells {
				cells[i] = cmp.Or(strings.Join(strings.FieldsFunc(cell, unicode.IsControl), " "), "-")
			}
			fmt.Fprintln(table, strings.Join(cells, "\t"))
		}
		keys := func(at string, keys []json.RawMessage) string { return cmp.Or(at, fmt.Sprint(len(keys))) }
		row("APPLICATION", "NAME", "ORGANISATION", "KEYS", "SCOPES")
		for _, a := range all.Applications {
			row(a.APIKey, a.Name, a.Organisation, keys(a.KeysURL, a.Keys), strings.Join(a.Scopes, " "))
		}
		for i, organisation := range all.Organisations {
			if i == 0 {
				fmt.Fprintln(table, "\nORGANISATION\tNAME\tSYSTEMS")
			}
			row(organisation.ODS, organisation.Name, strings.Join(organisation.ASIDs, " "))
		}
		for i, issuer := range all.Issuers {
			if i == 0 {
				fmt.Fprintln(table, "\nISSUER\tPROVIDER")
			}
			row(issuer.Issuer, string(issuer.Provider))
		}
		for i, p := range all.Permissions {
			if i == 0 {
				fmt.Fprintln(table, "\nAPPLICATION\tFOR\tPOINTER TYPES AND FLAGS")
			}
			row(p.Application, p.Organisation, strings.Join(slices.Concat(p.Types, p.Flags), " "))
		}
		return table.Flush()
	})
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the full registrations as JSON")
	return cmd
}
